/**
 * Creates brokers without sockets, on a disk and a clock that the test controls. Production code wires up storage and
 * coordinators. The test replaces the lease and the controller.
 */

import { SnapshotStore } from "../../../lib/backup/snapshots/snapshot_store.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import type { TopicPartition } from "../../../lib/base/topic_partition.ts";
import { CoordinatorCalls } from "../../../lib/broker/backup/snapshots/coordinator_calls.ts";
import { SnapshotParticipant } from "../../../lib/broker/backup/snapshots/snapshot_participant.ts";
import { Snapshots } from "../../../lib/broker/backup/snapshots/snapshots.ts";
import { TopicCopies } from "../../../lib/broker/backup/snapshots/topic_copies.ts";
import { TopicHistory } from "../../../lib/broker/backup/snapshots/topic_history.ts";
import { TopicRecovery } from "../../../lib/broker/backup/snapshots/topic_recovery.ts";
import { TopicReplacements } from "../../../lib/broker/backup/snapshots/topic_replacement.ts";
import type { Broker } from "../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../lib/broker/handlers/table.ts";
import { ClientTelemetry } from "../../../lib/broker/metrics/client_telemetry.ts";
import { ClientTraffic } from "../../../lib/broker/metrics/client_traffic.ts";
import { LogProbe } from "../../../lib/broker/metrics/log_probe.ts";
import { TopicTraffic } from "../../../lib/broker/metrics/topic_traffic.ts";
import { Confirmations } from "../../../lib/broker/operations/confirmations.ts";
import { RefreshPrompts } from "../../../lib/broker/partitions/clients/refresh_prompts.ts";
import { FetchSessionCache } from "../../../lib/broker/partitions/fetch/fetch_sessions.ts";
import { FolderMoves } from "../../../lib/broker/partitions/folders/folder_moves.ts";
import { Schemas } from "../../../lib/broker/schemas/schemas.ts";
import { type Coordinators, createCoordinators, shardsOf } from "../../../lib/broker/shards/create_coordinators.ts";
import { SharePartitions } from "../../../lib/broker/shares/share_partitions.ts";
import { GROUP_SHARDS, journalKinds, TRANSACTION_SHARDS } from "../../../lib/cluster/membership/shard_layout.ts";
import { findByTime } from "../../../lib/protocol/records/time_lookup.ts";
import { type InputOf, type Message, type ValueOf, ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { ClientQuotas } from "../../../lib/security/quotas/client_quotas.ts";
import { ask } from "./ask.ts";
import { type BrokerStorage, type BrokerStorageOptions, openStorage } from "./broker_storage.ts";
import { noAuthorizer } from "./no_authorizer.ts";
import { SoleCluster } from "./sole_cluster.ts";

export interface TestBrokerOptions extends BrokerStorageOptions {
  /** Makes the broker a cluster member that leads only what the test assigns. By default it leads everything. */
  readonly member?: Pick<Broker, "cluster" | "connections">;
  /** The kinds of coordinator shard that a sole broker leads. Default: all. */
  readonly shardKinds?: readonly (typeof journalKinds)[number][];
}

export class TestBroker {
  readonly #handlers;

  private constructor(readonly broker: Broker, readonly storage: BrokerStorage, readonly coordinators: Coordinators) {
    this.#handlers = new Map(handlersOf(broker).map((handler) => [handler.request.apiKey, handler]));
  }

  /** Starts a broker whose coordinators have read their state. @throws {DiskError} */
  static async open(options: TestBrokerOptions): Promise<TestBroker> {
    const { epoch, member, shardKinds = member ? [] : journalKinds } = options;
    const storage = await openStorage(options);
    const { platform, config, clusterId, dataFolder, folders, membership: session, barrier, batchThread } = storage;
    const { authentication, configStore, quotaStore, topicStore, topics, partitions, memory } = storage;
    const { disk, clock, random } = platform;
    const { nodeId } = session;
    const cluster = member?.cluster ?? new SoleCluster({
      nodeId,
      topics,
      partitions,
      lead: ({ name, topicId }, index) => storage.lead(name, index, epoch, { topicId }),
      addresses: () => [{ nodeId, host: "advertised", port: 19092, rack: config.get("broker.rack") }],
    });
    const connections = {
      call: () => Promise.resolve(null),
      wasRefused: () => false,
      close() {},
      ...member?.connections,
    };
    const coordinators = createCoordinators(platform, {
      ...storage,
      cluster,
      connections,
      deleted: topicStore.deleted,
      authorizer: noAuthorizer,
    });
    const { groups, transactions, schemaShards, producerIds, verificationGuards } = coordinators;
    for (const { name, partitionCount } of shardKinds) {
      for (let shard = 0; shard < partitionCount; shard++) shardsOf(coordinators, name).lead(shard, epoch);
    }
    await Promise.all([groups.loaded, transactions.loaded]);
    const clusterFiles = { disk, dataFolder, nodeId, config };
    const snapshotStore = new SnapshotStore({ disk, clock, dataFolder, folders });
    const parts = {
      ...platform,
      config,
      nodeId,
      dataFolder,
      folders,
      session,
      cluster,
      topics,
      partitions,
      connections,
      barrier,
      snapshotStore,
      erasures: storage.erasures,
    };
    const eraser = {
      finishedCount: 0,
      erase: () => Promise.reject(new Error("this broker has no cleaner")),
      catchUp: () => Promise.resolve(),
    };
    const copies = new TopicCopies({ ...parts, topicStore });
    const traffic = new TopicTraffic();
    const snapshots = new Snapshots({
      ...parts,
      clusterFiles,
      participant: new SnapshotParticipant({ ...parts, coordinators, eraser }),
    });
    const coordinatorCalls = new CoordinatorCalls({ ...parts, groups, transactions });
    const replacements = new TopicReplacements({
      ...parts,
      session: { brokerEpoch: 0 },
      topicStore,
      snapshots,
      coordinatorCalls,
    });
    // A sole broker has no periodic work, so it ends at once what a crash has left.
    if (!member && shardKinds === journalKinds) await replacements.settleAbandoned();
    const recovery = new TopicRecovery({
      ...parts,
      topicStore,
      snapshots,
      copies,
      history: new TopicHistory(parts),
      coordinatorCalls,
      replacements,
    });
    return new TestBroker(
      {
        ...platform,
        nodeId,
        config,
        authorizer: noAuthorizer,
        session,
        cluster,
        connections,
        topics,
        partitions,
        groups,
        transactions,
        eraser,
        copies,
        scrubWals: () => Promise.resolve(false),
        shares: new SharePartitions({
          ...platform,
          config,
          nodeId,
          cluster,
          connections,
          topics,
          partitions,
          groups,
          batchThread,
          memory,
        }),
        schemas: new Schemas({
          ...platform,
          clusterId,
          nodeId,
          dataFolder,
          sessionMs: config.get("broker.session.timeout.ms"),
          cluster,
          shards: schemaShards,
          authorizer: noAuthorizer,
          memory,
          threadModule: null,
          connections: { quick: connections, slow: connections },
        }, batchThread),
        snapshots,
        recovery,
        confirmations: new Confirmations({ ...parts, session: { brokerEpoch: 0 } }),
        backups: () => null,
        verificationGuards,
        heartbeats: {
          haveApplied: () => Promise.resolve(true),
          answer: () => ({ throttleTimeMs: 0, errorCode: 0, isCaughtUp: true, shouldShutDown: false }),
        },
        handovers: { settled: () => null },
        awaitedRetries: storage.awaitedRetries,
        prompts: new RefreshPrompts({ clock, config, heartbeats: { haveApplied: () => Promise.resolve(true) } }),
        batchThread,
        yielder: storage.yielder,
        clusterId,
        authentication,
        configStore,
        quotaStore,
        aclStore: null,
        quotas: new ClientQuotas({ clock, config, table: () => quotaStore.table }),
        producerIds,
        dataFolders: folders.paths,
        folderMoves: new FolderMoves({
          ...parts,
          guardedDisk: storage.guardedDisk,
          isPresent: (name, topicId) => topicStore.isPresent({ name, topicId }),
          onResumed() {},
        }),
        traffic,
        clients: new ClientTraffic(clock),
        telemetry: new ClientTelemetry({ clock, random, config, nodeId, receiver: null }),
        health: {} as Broker["health"],
        placement: {} as Broker["placement"],
        measurements: {
          probe: new LogProbe({ disk, clock, partitions, findByTime }),
          moves: [],
          sizes: () => [],
          groups: () => [],
          folders: () => [],
        },
        memory,
        fetchSessions: new FetchSessionCache(10, random.next()),
        listeners: [{ name: "PLAINTEXT", advertisedHost: "advertised", advertisedPort: 19092 }],
      },
      storage,
      coordinators,
    );
  }

  get clock(): Clock {
    return this.broker.clock;
  }

  at(): this {
    return this;
  }

  topicIdOf(topic: string): string {
    return this.broker.topics.get(topic)?.topicId ?? ZERO_UUID;
  }

  /** Leads a partition or a coordinator shard. */
  lead({ topic, partition }: TopicPartition, epoch: number): void {
    const { groups, transactions } = this.broker;
    if (topic === GROUP_SHARDS) groups.lead(partition, epoch);
    else if (topic === TRANSACTION_SHARDS) transactions.lead(partition, epoch);
    else this.storage.lead(topic, partition, epoch);
  }

  /** Stops leading a partition or shard. Resolves when nothing more is written to it. */
  async resign({ topic, partition }: TopicPartition): Promise<void> {
    const { partitions, groups, transactions } = this.broker;
    if (topic === GROUP_SHARDS) return await groups.resign(partition);
    if (topic === TRANSACTION_SHARDS) return await transactions.resign(partition);
    await partitions.get(topic, partition)?.relinquish();
    await partitions.drop(topic, partition);
  }

  /** Syncs and closes all files. */
  async stop(): Promise<void> {
    await Promise.all(journalKinds.map(({ name }) => shardsOf(this.coordinators, name).stop()));
    await this.storage.stop();
  }

  /** Sends a request, encoded as on a connection, and returns the response. */
  call<Request extends Message<unknown, unknown>, Response extends Message<unknown, unknown>>(
    request: Request,
    response: Response,
    version: number,
    input: InputOf<Request>,
  ): Promise<ValueOf<Response>> {
    return ask(this.#handlers.get(request.apiKey)!, { request, response }, version, input);
  }
}
