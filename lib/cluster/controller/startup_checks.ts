/** Refuses the data folders with which kaas would only seem to work. */

import { type Clock, until } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { dataFoldersOf } from "../../config/data_folder_settings.ts";
import type { Disk, ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { Fence } from "../../volume/fence.ts";
import {
  clusterFolderOf,
  clusterPath,
  IMPORT_FOLDER,
  STANDBY_FOLDER,
  UNFINISHED_IMPORT,
  UNFINISHED_RESTORE,
} from "../../volume/layout.ts";
import { hasCluster } from "../membership/cluster_id.ts";
import { brokerIdOf } from "../membership/worker_ids.ts";

/** The fence role under which an import owns its folder, while it publishes topics without a broker. */
export const PUBLISHER_ROLE = "publisher";
/** The state file that marks a data folder as a standby's. */
export const STANDBY_STATE = `${STANDBY_FOLDER}/standby.json`;

/** How long a node waits for a second one, in session timeouts. */
const WAIT_SESSIONS = 3;
const POLL_MS = 100;

interface Setup {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
}

/**
 * An unmounted volume looks like an empty folder. Clients would write to a second cluster there. Writes nothing.
 * @throws {CommandFailure} if the folder has no cluster, and none may be created
 */
export async function requireCluster({ disk, config }: Pick<Setup, "disk" | "config">): Promise<void> {
  if (config.get("cluster.create.enable")) return;
  const [folder] = dataFoldersOf(config);
  await refuseForeignFolder(disk, folder);
  if (await hasCluster(disk, folder)) return;
  throw new CommandFailure(
    `${folder} has no cluster; check that the volume is mounted. To create a new cluster there, start once with ` +
      "cluster.create.enable=true",
  );
}

/**
 * Checks, before anything is written, that no data folder belongs to Kafka. Kafka would not start on it again.
 * @throws {Error} if one does, unless kaas already has a cluster in it; or if an import or restore into one is unfinished
 */
export async function refuseKafkaFolders({ disk, logger, config }: Setup): Promise<void> {
  for (const folder of dataFoldersOf(config)) {
    if (Fence.ownerEpoch(await listIfExists(disk, `${folder}/${IMPORT_FOLDER}`), PUBLISHER_ROLE) !== null) {
      throw new Error(`"kaas import-kafka --from" is publishing topics in ${folder}; if it has failed, run it again`);
    }
    const problem = await refuseForeignFolder(disk, folder);
    if (problem !== null) logger.warn("Kafka's topics in the data folder are not served", { problem });
  }
}

/**
 * Refuses a data folder that Kafka, a standby, a restore or an import from folders is using. Returns a warning if Kafka
 * has used the folder and kaas has a cluster in it, and otherwise null.
 * @throws {CommandFailure}
 */
export async function refuseForeignFolder(disk: ReadOnlyDisk, folder: string): Promise<string | null> {
  if (await disk.stat(`${folder}/${UNFINISHED_IMPORT}`).catch(() => null) !== null) {
    throw new CommandFailure(
      `the import into ${folder} has not finished; if it has failed, remove what it wrote and repeat it`,
    );
  }
  await refuseUnfinishedRestore(disk, folder);
  return await refuseKafkaFolder(disk, folder);
}

/** Like {@link refuseForeignFolder}, but only for Kafka's use. @throws {CommandFailure} */
export async function refuseKafkaFolder(disk: ReadOnlyDisk, folder: string): Promise<string | null> {
  const stat = (path: string) => disk.stat(path).catch(() => null);
  // Match files only: a topic may be named `meta.properties`.
  if ((await stat(`${folder}/meta.properties`))?.isFolder !== false) return null;
  const problem = `${folder} is a log folder of Apache Kafka: copy its topics to a new folder with ` +
    `"kaas import-kafka ${folder} --data NEW", and start kaas on that`;
  if (await stat(clusterFolderOf(folder)) === null) throw new CommandFailure(problem);
  return problem;
}

/** @throws {CommandFailure} if a restore into the folder is running or has failed, or the folder is a standby's */
export async function refuseUnfinishedRestore(disk: ReadOnlyDisk, folder: string): Promise<void> {
  if (await disk.stat(`${folder}/${STANDBY_STATE}`).catch(() => null) !== null) {
    throw new CommandFailure(
      `${folder} belongs to a standby; "kaas promote --data ${folder}" makes it the active cluster`,
    );
  }
  if (await disk.stat(`${folder}/${UNFINISHED_RESTORE}`).catch(() => null) === null) return;
  throw new CommandFailure(`the restore into ${folder} has not finished; if it has failed, run it again`);
}

/**
 * If the settings name several quorum voters, waits until a second node has used this data folder. Nodes with folders
 * of their own would be separate clusters behind one bootstrap list. Each node leaves a durable mark, so only the first
 * start waits.
 * @throws {Error} if no other node appears
 */
export async function requireSharedFolder({ disk, clock, logger, config }: Setup): Promise<void> {
  const [dataFolder] = dataFoldersOf(config);
  const setting = (["controller.quorum.voters", "controller.quorum.bootstrap.servers"] as const)
    .find((name) => config.get(name).length > 1);
  const nodeId = config.get("node.id");
  // Kafka requires a node id, so settings without one were written for kaas.
  if (setting === undefined || nodeId === null) return;
  const marks = clusterPath(dataFolder, "voters");
  await makeDurableFolder(disk, `${marks}/${brokerIdOf(nodeId)}`);
  const isShared = async () =>
    [...await listIfExists(disk, clusterPath(dataFolder, "brokers")), ...await disk.list(marks)]
      .some(({ name }) => /^\d+(\.json)?$/.test(name) && brokerIdOf(parseInt(name)) !== brokerIdOf(nodeId));
  if (await isShared()) return;
  logger.info("waiting for a second node on the data folder", { folder: dataFolder, setting });
  const timeoutMs = WAIT_SESSIONS * config.get("broker.session.timeout.ms");
  if (await until(clock, isShared, { intervalMs: POLL_MS, timeoutMs })) return;
  throw new Error(
    `${setting} names several nodes, but no other node uses ${dataFolder}, and kaas nodes form a cluster only by ` +
      `sharing that folder. In a compose file, add "volumes: [kaas-data:${dataFolder}]" to each node, and ` +
      `"volumes: {kaas-data: {}}" at the top level. To run this node alone, remove the setting`,
  );
}
