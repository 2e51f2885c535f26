/**
 * DescribeLogDirs: the data folders and the size of each partition in them. Version 4 adds the volume's total and
 * usable bytes (KIP-827); 5 whether the folder is cordoned (KIP-1066). A partition that is not open is measured by the
 * sizes of its live segments, without opening it.
 */

import { mapLimited } from "../../../base/async/map_limited.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { MAX_INT64 } from "../../../base/int64.ts";
import { isCordoned } from "../../../config/data_folder_settings.ts";
import type { Handler } from "../../../network/server/handler.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../../protocol/messages/describe_log_dirs.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import type { Partition } from "../../partitions/partition.ts";
import type { Broker } from "../shared/served_broker.ts";

type DescribeLogDirsRequest = ValueOf<typeof describeLogDirsRequest>;
type DescribeLogDirsResponse = InputOf<typeof describeLogDirsResponse>;
type LogDir = DescribeLogDirsResponse["results"][number];
type Measured = LogDir["topics"][number]["partitions"][number];
type MeasuringBroker = Pick<Broker, "config" | "dataFolders" | "disk" | "folderMoves" | "logger" | "partitions">;

/** Number of partitions measured concurrently. */
const MEASURED_AT_ONCE = 32;

export function describeLogDirsHandler(
  broker: MeasuringBroker,
): Handler<DescribeLogDirsRequest, DescribeLogDirsResponse> {
  return {
    request: describeLogDirsRequest,
    response: describeLogDirsResponse,
    largeReplies: true,
    isRepeatable: true,
    async handle(request) {
      const wanted = select(broker, request);
      // Partitions in an unavailable folder are omitted.
      const directories = await Promise.all(wanted.map((partition) => partition.located().catch(nullWhereFailed)));
      const results: LogDir[] = [];
      for (const folder of broker.dataFolders) {
        const inside = wanted.filter((_, at) => directories[at]?.startsWith(`${folder}/`));
        const coming = [...broker.folderMoves.to(folder)].filter(({ topic, index }) =>
          wanted.some((partition) => partition.topic === topic && partition.index === index)
        );
        results.push(await measure(broker, folder, inside, coming));
      }
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, results };
    },
  };
}

/** Returns the requested partitions that this broker leads. */
function select({ partitions }: MeasuringBroker, { topics }: DescribeLogDirsRequest): Partition[] {
  if (topics === null) return [...partitions.all()];
  const selected = new Set<Partition>();
  for (const { topic, partitions: indexes } of topics) {
    for (const index of indexes) {
      const partition = partitions.get(topic, index);
      if (partition !== undefined) selected.add(partition);
    }
  }
  return [...selected];
}

function nullWhereFailed(error: unknown): null {
  if (error instanceof DiskError) return null;
  throw error;
}

async function measure(
  broker: MeasuringBroker,
  folder: string,
  partitions: readonly Partition[],
  coming: readonly { readonly topic: string; readonly index: number }[],
): Promise<LogDir> {
  try {
    if (!await broker.folderMoves.isUsable(folder)) throw new DiskError("not-found", "use data folder", folder);
    const { freeBytes, totalBytes } = await broker.disk.space(folder);
    const sizes = await mapLimited(partitions, MEASURED_AT_ONCE, sizeOf);
    const topics = new Map<string, Measured[]>();
    const add = (topic: string, measured: Measured) => {
      const others = topics.get(topic);
      if (others === undefined) topics.set(topic, [measured]);
      else others.push(measured);
    };
    for (const [position, { topic, index }] of partitions.entries()) {
      add(topic, { partitionIndex: index, partitionSize: sizes[position], offsetLag: 0, isFutureKey: false });
    }
    for (const { topic, index } of coming) {
      add(topic, { partitionIndex: index, partitionSize: 0, offsetLag: 0, isFutureKey: true });
    }
    return {
      errorCode: ErrorCode.NONE,
      logDir: folder,
      topics: Array.from(topics, ([name, measured]) => ({ name, partitions: measured })),
      // Elastic file systems report 2⁶³ bytes.
      totalBytes: totalBytes > MAX_INT64 ? MAX_INT64 : totalBytes,
      usableBytes: freeBytes > MAX_INT64 ? MAX_INT64 : freeBytes,
      isCordoned: isCordoned(broker.config, folder),
    };
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    broker.logger.error("cannot measure data folder", { folder, error: String(error) });
    return { errorCode: ErrorCode.KAFKA_STORAGE_ERROR, logDir: folder, topics: [], totalBytes: -1, usableBytes: -1 };
  }
}

async function sizeOf(partition: Partition): Promise<number> {
  try {
    return await partition.sizeBytes();
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return 0;
    throw error;
  }
}
