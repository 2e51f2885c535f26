/** The part of a broker that holds data: topics, led partitions and coordinator shards. */
import type { Part } from "../base/lifecycle.ts";
import { errorText } from "../base/observability/logger.ts";
import { GROUP_SHARDS, shardWitness, TRANSACTION_SHARDS } from "../cluster/membership/shard_layout.ts";
import { Topics } from "../cluster/topics/topic_registry.ts";
import { FolderTopicStore } from "../cluster/topics/topic_store.ts";
import { defaultLogConfig, type LogConfig } from "../storage/log/log_config.ts";
import { FolderResources } from "../storage/log/resources.ts";
import { logConfigOf } from "../storage/log_config_of_topic.ts";
import { DiskError } from "../volume/disk/disk.ts";
import { ChangeLock } from "../volume/state/change_lock.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import { Leadership } from "./partitions/leadership.ts";
import { PartitionMoves } from "./partitions/partition_moves.ts";
import { PartitionStates } from "./partitions/partition_states.ts";
import { backedUpOffsetsReader } from "../cluster/topics/backed_up_offsets.ts";
import { type Partition, Partitions } from "./partitions/partitions.ts";
import { StallBackoff } from "./partitions/stall_backoff.ts";
import { TopicPropagation } from "./partitions/topic_propagation.ts";
import type { SessionPart } from "./session_part.ts";
import { GroupCoordinators } from "./shards/group_coordinators.ts";
import { ProducerIds } from "./shards/producer_ids.ts";
import { TransactionCoordinators } from "./shards/transaction_coordinators.ts";
import { TransactionGuards } from "./shards/transaction_guards.ts";
import { writeMarkers } from "./shards/transaction_markers.ts";
import { readGeneration } from "../cluster/membership/generation_file.ts";

/** The coordinators of a broker and the state they share with handlers. */
export interface Coordinators {
  readonly groups: GroupCoordinators;
  readonly transactions: TransactionCoordinators;
  readonly producerIds: ProducerIds;
  readonly guards: TransactionGuards;
  /** The journals and state files that need a repair. */
  readonly lostFiles: Set<string>;
}

/** Leads nothing before the first assignment. `stop` throws if a partition cannot be closed cleanly. */
export interface LeadingPart extends Part, Coordinators {
  readonly lock: ChangeLock;
  readonly store: FolderTopicStore;
  readonly topics: Topics;
  readonly partitions: Partitions;
  /** The partitions that wait to be healed. */
  readonly suspects: Set<Partition>;
  readonly resources: FolderResources;
  readonly states: PartitionStates;
  readonly moves: PartitionMoves;
  readonly leadership: Leadership;
  logSettings(topic: string): LogConfig;
}

/**
 * Loads the topics.
 * @throws {DiskError}
 */
export async function leadingPart(options: ClusterNodeOptions, session: SessionPart): Promise<LeadingPart> {
  const { disk, guard, clock, random, logger, config, dataFolder, folders } = options;
  const { membership, heartbeats, assignment } = session;
  const propagation = new TopicPropagation({ clock, membership, heartbeats, assignment });
  const stalls = new StallBackoff(clock, membership);
  const expiryMs = config.get("broker.session.timeout.ms");
  const lock = new ChangeLock({ disk, clock, random, logger, dataFolder, holder: membership.name, expiryMs });
  const retentionMs = () => config.get("delete.topic.retention.ms");
  const store = new FolderTopicStore({ disk, clock, dataFolder, random, logger, folders, lock, retentionMs });
  const topics = await Topics.load({
    store,
    clock,
    config,
    random,
    logger,
    noRoom: () => guard?.spaces.every(({ refusal }) => refusal !== null) ? guard.spaces[0].refusal : null,
    closedEverywhere: (topic) => propagation.closedEverywhere(topic),
  });
  const logSettings = (name: string) => {
    const topic = topics.get(name);
    return topic === undefined ? defaultLogConfig : logConfigOf(topic.settings, config);
  };
  const states = new PartitionStates(clock);
  const moves = new PartitionMoves(clock);
  const resources = storageResources(options);
  if (guard) guard.descriptors.cache = resources.handles;
  const suspects = new Set<Partition>();
  const partitions: Partitions = new Partitions({
    backup: config.get("backup.url") === null
      ? undefined
      : { suspects, offsetsOf: backedUpOffsetsReader(disk, clock, dataFolder) },
    states,
    steps: moves.steps,
    disk,
    clock,
    logger,
    resources,
    guard,
    logConfigOf: logSettings,
    firstLeaderEpoch: (await readGeneration(disk, dataFolder)).firstLeaderEpoch,
    isPresent: (name, topicId) => store.isPresent({ name, topicId }),
    folders,
    mayLead: () => membership.confirm(),
    onStalled: (partition) =>
      stalls.stalled(
        partition,
        () => membership.isValid() && partitions.get(partition.topic, partition.index) === partition,
      ),
  });
  const coordinatorClock = options.instruments?.coordinatorClock ?? clock;
  const coordinators = createCoordinators({ ...options, clock: coordinatorClock }, session, {
    store,
    topics,
    partitions,
  });
  const shardsOf = (kind: string) => kind === TRANSACTION_SHARDS ? coordinators.transactions : coordinators.groups;
  const leadership = new Leadership({
    ...{ clock, logger, membership, assignment, propagation, topics, partitions, states, moves },
    coordinators: {
      lead: (kind, shard, epoch) => shardsOf(kind).lead(shard, epoch),
      resign: (kind, shard) => shardsOf(kind).resign(shard),
    },
    folderOf: (topic, partition) => `${dataFolder}/${topic}/${partition}`,
  });
  const stop = async () => {
    propagation.stop();
    await leadership.stop();
    await coordinators.transactions.stop();
    await coordinators.groups.stop();
    const failures = await partitions.relinquishAll();
    await lock.stop();
    await store.settled();
    if (failures.length === 0) return;
    const list = failures.map(({ partition: { topic, index }, error }) => `${topic}/${index}: ${errorText(error)}`);
    throw new Error(`partitions not relinquished: ${list.join("; ")}`);
  };
  return {
    ...coordinators,
    lock,
    store,
    topics,
    partitions,
    suspects,
    resources,
    states,
    moves,
    leadership,
    logSettings,
    stop,
  };
}

/** Returns storage resources that read records without stalling the event loop. */
function storageResources({ batchThread, clock, remote, yielder }: ClusterNodeOptions): FolderResources {
  const exclusively = async <T>(work: () => T | Promise<T>): Promise<T> => {
    const turn = yielder.beforeNext();
    if (turn !== null) await turn;
    const startMs = clock.monotonicMs();
    const outcome = work();
    yielder.worked(clock.monotonicMs() - startMs);
    return await outcome;
  };
  return new FolderResources({
    remote,
    findByTime: (batch, query) => exclusively(() => batchThread.run("findByTime", [batch, query])),
    summarize: (batch) =>
      exclusively(() => batchThread.run("summarize", [batch])).catch((cause) => {
        // The thread is overloaded or has died. Retention retries at its next check.
        throw new DiskError("io", "decompress", "a stored batch", { cause });
      }),
  });
}

function createCoordinators(
  { disk, guard, clock, random, logger, config, dataFolder, authorizer, memory }: ClusterNodeOptions,
  { membership: session, cluster, links }: SessionPart,
  { store: { deleted }, topics, partitions }: Pick<LeadingPart, "store" | "topics" | "partitions">,
): Coordinators {
  const { nodeId } = session;
  const lostFiles = new Set<string>();
  const shards = (kind: string) => ({
    ...{ disk, guard, clock, logger, config, topics, session, lostFiles, memory: memory.coordinators },
    witnessOf: (shard: number) => shardWitness(disk, dataFolder, kind, shard),
    folderOf: (shard: number) => `${dataFolder}/${kind}/${shard}`,
    onStalled: (shard: number, epoch: number) =>
      void session.release([{ topic: kind, partition: shard, epoch }], "stalled"),
  });
  const groups = new GroupCoordinators({ ...shards(GROUP_SHARDS), deleted, random, authorizer });
  const producerIds = new ProducerIds(disk, `${dataFolder}/__cluster/producer_ids`, nodeId);
  const guards = new TransactionGuards();
  const transactions = new TransactionCoordinators({
    ...shards(TRANSACTION_SHARDS),
    producerIds,
    deleted,
    writeMarkers: (participants, marker) =>
      writeMarkers(
        { partitions, topics, groups, guards, clock, session, cluster, nodeId, links },
        participants,
        marker,
      ),
  });
  return { groups, transactions, producerIds, guards, lostFiles };
}
