/**
 * Makes prepared topics appear, each by one rename and after its groups' offsets. A running cluster does that itself, as
 * it does for a restored topic. Without one, this process does it, and no broker starts meanwhile.
 */

import { topicEpochs } from "../../../backup/generation.ts";
import { PreparedTopic } from "../../../backup/prepared_topic.ts";
import { parseGiven, RestoredSettings } from "../../../backup/restored_settings.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import type { Random } from "../../../base/clock.ts";
import { isRefusal } from "../../../base/errors.ts";
import { PUBLISHER_ROLE } from "../../../cluster/controller/startup_checks.ts";
import { readClusterId } from "../../../cluster/membership/cluster_id.ts";
import { brokersFolder } from "../../../cluster/membership/membership.ts";
import { Topics } from "../../../cluster/topics/topic_registry.ts";
import { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { ClusterClient } from "../../../network/client/cluster_client.ts";
import { ConnectionFailure } from "../../../network/client/connection.ts";
import { listIfExists } from "../../../volume/disk/list_if_exists.ts";
import { Fence } from "../../../volume/fence.ts";
import { clusterFolderOf, IMPORT_FOLDER } from "../../../volume/layout.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { call } from "../../operations/call.ts";
import { readVolume } from "../../operations/volume.ts";
import { brokersOfVolume } from "../../operations/volume_brokers.ts";
import { GroupJournals } from "../group_journals.ts";
import { ImportError } from "../outcome.ts";
import { reserveSchemaIds, type SchemaComparison } from "./schemas.ts";

export interface TargetOptions extends StateOptions {
  readonly random: Random;
  /** See {@link brokersOfVolume}. */
  readonly caCerts: readonly string[];
  readonly timeoutMs: number;
}

const TOPICS_AT_ONCE = 32;
const unreachableAdvice = "run the import where kaas's inter-broker listener can be reached";

/**
 * Returns a client of the brokers that serve the data folder, which the caller must close; null if no broker runs.
 * @throws {ImportError} if brokers run and cannot be reached
 */
export async function connectToTarget(options: TargetOptions): Promise<ClusterClient | null> {
  const { dataFolder, caCerts, timeoutMs } = options;
  const brokers = await brokersOfVolume(dataFolder, caCerts);
  const client = brokers && new ClusterClient({ ...brokers, timeoutMs, unreachableAdvice });
  let problem = "they have just started";
  try {
    const [answered, { inFile }] = await Promise.all([
      client?.metadata([]),
      readClusterId(options.disk, clusterFolderOf(dataFolder)),
    ]);
    // A crashed broker's address may be that of another cluster by now, even that of the source.
    if (answered?.clusterId === inFile) return client;
  } catch (error) {
    if (!(error instanceof ConnectionFailure)) throw error;
    problem = error.message;
  }
  client?.close();
  if (!await hasRunningBroker(options)) return null;
  throw new ImportError(`the brokers of ${dataFolder} are running, but cannot be reached: ${problem}`);
}

/**
 * Reserves the source's schema IDs, and publishes the topics. A running cluster also adds them to its backup.
 * @param client see {@link connectToTarget}
 * @throws {ImportError} @throws {DiskError} @throws {KafkaError} @throws {CommandFailure}
 */
export async function publish(
  options: TargetOptions,
  client: ClusterClient | null,
  topics: readonly string[],
  schemas: SchemaComparison,
): Promise<void> {
  if (client === null) return await publishOnVolume(options, topics, schemas);
  await reserveSchemaIds(options, client, schemas);
  await call(client, "ImportTopics", { topics }, { subject: "kaas" });
}

async function publishOnVolume(options: TargetOptions, names: readonly string[], schemas: SchemaComparison) {
  const { disk, clock, random, logger, dataFolder } = options;
  await using fence = await Fence.acquire(disk, `${dataFolder}/${IMPORT_FOLDER}`, { role: PUBLISHER_ROLE, epoch: 0 });
  await using journals = new GroupJournals(options);
  const store = new FolderTopicStore({ ...options, folders: undefined });
  const topics = await Topics.load({ store, clock, random, logger, config: BrokerConfig.of() });
  const epochAfter = await topicEpochs(options);
  if (await hasRunningBroker(options)) throw new ImportError(`a broker has just started on ${dataFolder}`);
  await reserveSchemaIds(options, null, schemas);
  await mapLimited(names, TOPICS_AT_ONCE, async (name) => {
    const prepared = await PreparedTopic.read(disk, dataFolder, name);
    const { logs, replicationFactor, configs, offsets } = prepared.content;
    const overrides = parseGiven(configs);
    const settings = RestoredSettings.ofImport(options, overrides);
    const shareGroups = new Set(logs.flatMap(({ shares }) => shares.map(({ groupId }) => groupId)));
    const content = {
      overrides: () => settings.overrides,
      async write(partition: number, directory: string) {
        await prepared.write(partition, directory, { epochAfter, nowMs: clock.wallMs() });
        await settings.protect(directory);
      },
      async beforeCommit(topicId: string) {
        await journals.commit({ name, topicId }, offsets);
        for (const groupId of shareGroups) await journals.addShareTopic(groupId, name);
        await prepared.recordPublication(topicId);
        await fence.check();
      },
    };
    const plan = { name, partitionCount: logs.length, replicationFactor, overrides, leaders: new Map(), content };
    const created = await topics.create(name, () => plan, Infinity);
    if (isRefusal(created)) throw new ImportError(`${name} was not published: ${created.message}`);
  });
}

/** Takes a session timeout if a broker has crashed. */
async function hasRunningBroker({ disk, dataFolder }: StateOptions): Promise<boolean> {
  if ((await listIfExists(disk, brokersFolder(dataFolder))).length === 0) return false;
  return (await readVolume(dataFolder, { watch: true })).brokers.some(({ state }) => state === "up");
}
