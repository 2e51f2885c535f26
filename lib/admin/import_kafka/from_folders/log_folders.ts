/** Finds the partitions in the log folders of Apache Kafka. Read-only. */

import { METADATA_TOPIC } from "../../../cluster/topics/topic_name.ts";
import { parseProperties } from "../../../config/properties.ts";
import { readIfExists } from "../../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../../volume/disk/disk.ts";
import { ImportError } from "../outcome.ts";

/** One broker's copy of a partition. */
export interface Replica {
  readonly topic: string;
  readonly partition: number;
  /** In Kafka's notation; absent before Kafka 2.8. */
  readonly topicId: string | undefined;
  readonly nodeId: number;
  readonly path: string;
  /** The file names in the replica's directory, sorted. */
  readonly files: readonly string[];
  readonly segments: readonly { readonly path: string; readonly baseOffset: number; readonly bytes: number }[];
  readonly startOffset: number;
  /** From the broker's last checkpoint. Records below this offset were acknowledged. */
  readonly highWatermark: number;
  /** Whether the log was closed cleanly, and so cannot end in an unfinished write. */
  readonly isClosed: boolean;
}

/** A folder that `log.dirs` or `metadata.log.dir` names. */
export interface LogFolder {
  readonly path: string;
  readonly clusterId: string | undefined;
  /** False if the folder's broker runs, or has crashed. */
  readonly isClean: boolean;
  /** Whether the cluster has a metadata log, rather than ZooKeeper. */
  readonly isKraft: boolean;
  readonly replicas: readonly Replica[];
}

/**
 * Lists a log folder. Partitions that are being deleted or moved have a suffix, and are left out.
 * @throws {ImportError} if the folder is not a Kafka log directory
 * @throws {DiskError}
 */
export async function readLogFolder(disk: Disk, folder: string): Promise<LogFolder> {
  const textOf = async (path: string) => new TextDecoder().decode(await readIfExists(disk, path) ?? undefined);
  const meta = parseProperties(await textOf(`${folder}/meta.properties`));
  if (meta.size === 0) throw new ImportError(`${folder} is not a log folder of Kafka: it has no meta.properties`);
  const nodeId = Number((meta.get("node.id") ?? meta.get("broker.id"))?.value);
  const offsetsIn = async (file: string) => {
    const rows = (await textOf(`${folder}/${file}`)).matchAll(/^(\S+) (\d+) (\d+)/gm);
    return new Map(rows.map(([, topic, partition, offset]) => [`${topic}-${partition}`, Number(offset)]));
  };
  const starts = await offsetsIn("log-start-offset-checkpoint");
  const highWatermarks = await offsetsIn("replication-offset-checkpoint");
  const entries = await disk.list(folder);
  const wasShutDown = entries.some(({ name }) => name === ".kafka_cleanshutdown");
  const replicas: Replica[] = [];
  for (const { name, isFile } of entries) {
    const [, topic, partition] = /^(.+)-(\d+)$/.exec(name) ?? [];
    if (isFile || topic === undefined) continue;
    const path = `${folder}/${name}`;
    const files = (await disk.list(path)).map((entry) => entry.name);
    const segments = [];
    for (const file of files.filter((file) => /^\d{20}\.log$/.test(file))) {
      const { size } = await disk.stat(`${path}/${file}`);
      segments.push({ path: `${path}/${file}`, baseOffset: parseInt(file), bytes: size });
    }
    const topicId = parseProperties(await textOf(`${path}/partition.metadata`)).get("topic_id")?.value;
    const startOffset = Math.max(starts.get(name) ?? 0, segments.at(0)?.baseOffset ?? 0);
    replicas.push({
      topic,
      partition: Number(partition),
      topicId,
      nodeId,
      path,
      files,
      segments,
      startOffset,
      highWatermark: highWatermarks.get(name) ?? 0,
      isClosed: wasShutDown && topic !== METADATA_TOPIC,
    });
  }
  // A controller does not mark its shutdown.
  const isClean = wasShutDown || replicas.every(({ topic }) => topic === METADATA_TOPIC);
  const isKraft = meta.get("version")?.value === "1";
  return { path: folder, clusterId: meta.get("cluster.id")?.value, isClean, isKraft, replicas };
}
