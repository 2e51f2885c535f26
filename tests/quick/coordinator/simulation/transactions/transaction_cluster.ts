/**
 * Transactional producers on several brokers of one volume. Processes are killed, duties move, answers get lost,
 * markers arrive late and twice, and the volume hangs for single brokers. Node ids are of any size, and producer epochs
 * start near their end. The volume itself is sound: what a killed process has written is there.
 */

import { type Clock, sleep } from "../../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { TopicPartition } from "../../../../../lib/base/topic_partition.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import type { Cluster } from "../../../../../lib/broker/partitions/leadership/cluster_view.ts";
import {
  coordinatorKinds,
  groupParticipant,
  TRANSACTION_SHARDS,
  transactionShardOf,
} from "../../../../../lib/cluster/membership/shard_layout.ts";
import {
  LAST_EPOCH,
  Transaction,
  type TransactionProtocol,
} from "../../../../../lib/coordinator/transactions/transaction.ts";
import { transactionEntry } from "../../../../../lib/coordinator/transactions/transaction_store.ts";
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from "../../../../../lib/protocol/messages/describe_transactions.ts";
import { heartbeatRequest, heartbeatResponse } from "../../../../../lib/protocol/messages/heartbeat.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../../../lib/protocol/messages/offset_fetch.ts";
import { abortTransactionsRequest, snapshotStepRequest } from "../../../../../lib/protocol/messages/snapshots.ts";
import { writeTxnMarkersRequest } from "../../../../../lib/protocol/messages/write_txn_markers.ts";
import { Journal } from "../../../../../lib/storage/journal/journal.ts";
import { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { type Servers, TransactionalClient } from "../../../../support/clients/transactional_client.ts";
import { ProcessGate } from "../../../../support/simulation/process_gate.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import { Volume } from "../../../../support/simulation/simulated_volume.ts";
import { soleOwner } from "../../../../support/volumes/no_session.ts";
import { type Attempt, checkTransactions, groupOf, newAttempt, Violation } from "./transaction_rules.ts";

const TOPIC = "t";
const PARTITIONS = 3;
/** The longest timeout of a transaction; some have much less, so that time ends them in the middle. */
const TIMEOUT_MS = 8_000;
/** How often an answer gets lost on its way. */
const LOSS = 0.03;
/** How often a request with markers is held up until its sender has given up on it. */
const DELAY = 0.2;
const NODE_IDS = [0, 1, 8190, 8191, 10_001, 2 ** 31 - 2, 2 ** 31 - 1];

/** Codes that have a client repeat its request. */
const repeated: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.CONCURRENT_TRANSACTIONS,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.REQUEST_TIMED_OUT,
]);

/** No answer came: the request may have been carried out. */
class NoAnswer extends Error {}

interface Node {
  readonly id: number;
  /** Lets the volume hang for this process, and ends its session. */
  cutOff(): void;
  disk: SimulatedDisk;
  broker: TestBroker | null;
  /** Rejects when the process is killed. */
  killed: PromiseWithResolvers<never>;
}

/** See the file's head. */
export class TransactionCluster implements Servers {
  readonly clock: Clock & SimulatedClock = new SimulatedClock();
  readonly attempts: Attempt[] = [];
  /** What clients were told and could not go on with. */
  readonly refusals = new Map<number, number>();
  readonly #volume = new Volume();
  readonly #nodes: Node[];
  readonly #keepers = new Map<string, { node: Node; readonly participant: TopicPartition; epoch: number }>();
  /** Who was given each producer id. */
  readonly #owners = new Map<number, TransactionalClient>();
  readonly #unreachable = new Set<number>();
  #starts = 0;
  #values = 0;

  constructor(
    readonly random: SeededRandom,
    readonly clients: readonly { id: string; protocol: TransactionProtocol }[],
    nodes: number,
  ) {
    const first = random.below(NODE_IDS.length - nodes + 1);
    this.#nodes = NODE_IDS.slice(first, first + nodes).map((id) => ({
      id,
      cutOff() {},
      disk: this.#newDisk(),
      broker: null,
      killed: Promise.withResolvers<never>(),
    }));
  }

  async start(): Promise<void> {
    for (const at of this.#nodes.keys()) await this.restart(at);
    await this.#ageProducers();
    await createDefaultTopic(this.#nodes[0].broker!.broker, TOPIC);
    for (const { broker } of this.#nodes) await broker!.broker.topics.reload(TOPIC);
    for (const { name, partitionCount } of [...coordinatorKinds, { name: TOPIC, partitionCount: PARTITIONS }]) {
      for (let partition = 0; partition < partitionCount; partition++) {
        const participant = { topic: name, partition };
        const node = this.random.pick(this.#nodes);
        this.#keepers.set(keyOf(participant), { node, participant, epoch: 1 });
        node.broker!.lead(participant, 1);
      }
    }
    await this.#nodes[0].disk.settle();
  }

  /** Stores some transactional ids as if they had nearly used up their epochs. */
  async #ageProducers(): Promise<void> {
    for (const [producerId, { id }] of this.clients.entries()) {
      if (this.random.chance(0.4)) continue;
      const producerEpoch = LAST_EPOCH - this.random.below(6);
      const folder = `data/${TRANSACTION_SHARDS}/${transactionShardOf(id)}`;
      const journal = await Journal.open({ ...soleOwner, disk: this.#nodes[0].disk, folder, epoch: 0 });
      await journal.append([transactionEntry(Object.assign(new Transaction(id), { producerId, producerEpoch }))]);
      await journal.close();
    }
  }

  /** Starts the process of the broker at this index; it keeps nothing at first. */
  async restart(at: number): Promise<void> {
    const node = this.#nodes[at];
    node.disk = this.#newDisk();
    node.killed = Promise.withResolvers<never>();
    node.killed.promise.catch(() => {});
    const { disk } = node;
    const gate = new ProcessGate(this.clock, disk, 0);
    let hasSession = true;
    node.cutOff = () => {
      gate.stallDisk(Infinity);
      hasSession = false;
    };
    node.broker = await TestBroker.open({
      disk: gate.disk,
      nodeId: node.id,
      hasSession: () => hasSession && !disk.crashed,
      clock: this.clock,
      random: this.random.fork(),
      epoch: 1,
      settings: { "num.partitions": PARTITIONS, "log.segment.bytes": 2_000 },
      member: {
        cluster: this.#clusterOf(node.id),
        connections: this.#connectionsOf(node),
      },
    });
  }

  /** SIGKILL; others take over what it kept. */
  kill(at: number): void {
    this.#nodes[at].disk.crash();
    this.#replace(this.#nodes[at]);
  }

  /** For the other brokers, this broker stays alive, but leads nothing and never answers again. */
  makeUnreachable(at: number): void {
    this.kill(at);
    this.#unreachable.add(this.#nodes[at].id);
  }

  /** The volume hangs for one broker until others have taken over. It goes on running, and must answer nobody. */
  async depose(at: number): Promise<void> {
    const node = this.#nodes[at];
    const deposed = node.broker!;
    node.cutOff();
    await node.disk.settle();
    this.#replace(node);
    await sleep(this.clock, this.random.below(100));
    for (const { id } of this.clients) {
      const groupId = groupOf(id);
      const replies = [
        await deposed.call(heartbeatRequest, heartbeatResponse, 0, { groupId, generationId: 1, memberId: "m" }),
        await deposed.call(offsetFetchRequest, offsetFetchResponse, 5, { groupId, topics: null, groups: [] }),
        ...(await deposed.call(describeTransactionsRequest, describeTransactionsResponse, 0, {
          transactionalIds: [id],
        })).transactionStates,
      ];
      if (replies.some(({ errorCode }) => errorCode !== ErrorCode.NOT_COORDINATOR)) {
        throw new Violation(`a deposed coordinator answers about ${id}`);
      }
    }
  }

  #replace(node: Node): void {
    node.broker = null;
    node.killed.reject(new NoAnswer());
    for (const keeper of this.#keepers.values()) {
      if (keeper.node === node) {
        this.#give(
          keeper,
          this.random.pick(this.#nodes.filter(({ broker }) => broker !== null)),
        );
      }
    }
  }

  /** Moves something in order from its keeper to another broker. */
  async move(): Promise<void> {
    const keeper = this.random.pick([...this.#keepers.values()]);
    const { node, participant, epoch } = keeper;
    await Promise.race([node.broker!.resign(participant), node.killed.promise]).catch(() => {});
    if (keeper.node !== node || keeper.epoch !== epoch) return;
    this.#give(keeper, this.random.pick(this.#nodes.filter(({ broker }) => broker !== null)));
  }

  #give(keeper: { node: Node; readonly participant: TopicPartition; epoch: number }, to: Node): void {
    keeper.epoch++;
    keeper.node = to;
    to.broker!.lead(keeper.participant, keeper.epoch);
  }

  at(participant: TopicPartition): Pick<TestBroker, "call"> {
    const { node } = this.#keepers.get(keyOf(participant))!;
    const { broker, killed } = node;
    return {
      call: async (...args) => {
        if (broker === null) throw new NoAnswer();
        const reply = await Promise.race([broker.call(...args), killed.promise]);
        if (this.random.chance(LOSS)) throw new NoAnswer();
        return reply;
      },
    };
  }

  /** Runs `use` on some broker. Resolves to null if that is killed or deposed first. */
  onAnyBroker<T>(use: (broker: TestBroker["broker"]) => Promise<T>): Promise<T | null> {
    const { broker, killed } = this.random.pick(this.#nodes.filter(({ broker }) => broker !== null));
    return Promise.race([use(broker!.broker), killed.promise.catch(() => null)]);
  }

  topicIdOf(topic: string): string {
    return this.#nodes.find(({ broker }) => broker !== null)!.broker!.topicIdOf(topic);
  }

  /** Lets all clients make so many transactions each, while `trouble` is made now and then. */
  async work(transactions: number, trouble: () => Promise<void>): Promise<void> {
    await this.#untilOver(
      Promise.all(this.clients.map(({ id, protocol }) => this.#run(id, protocol, transactions))),
      trouble,
    );
  }

  /** Lets time end what is open, and brokers finish what they do. */
  async finish(): Promise<void> {
    for (let passed = 0; passed < TIMEOUT_MS + 5_000; passed += 100) {
      this.clock.advance(100);
      await this.#settle();
    }
  }

  async check(): Promise<void> {
    const ownerOf = (participant: TopicPartition) => this.#keepers.get(keyOf(participant))!.node.broker!.broker;
    const groupsOf = (group: string) => ownerOf(groupParticipant(group)).groups;
    await checkTransactions({
      attempts: this.attempts,
      clients: this.clients,
      partitions: PARTITIONS,
      logOf: async (partition) => {
        const log = ownerOf({ topic: TOPIC, partition }).partitions.get(TOPIC, partition)!.log();
        await this.#settle();
        return await log;
      },
      isUnstable: (group) => groupsOf(group).of(group).isUnstable(group, TOPIC, 0),
      offsetOf: (group) => Number(groupsOf(group).of(group).offsetsOf(group)?.get(TOPIC, 0)?.offset ?? 0),
    });
  }

  async #run(id: string, protocol: TransactionProtocol, transactions: number): Promise<void> {
    const client = new TransactionalClient(this, id, protocol);
    await this.#init(client);
    for (let i = 0; i < transactions; i++) {
      const attempt = newAttempt(id, protocol);
      this.attempts.push(attempt);
      if (await this.#write(client, attempt) && !this.random.chance(0.1)) {
        attempt.asked = this.random.chance(0.7) ? "commit" : "abort";
        if (await this.#insist(() => client.end(attempt.asked === "commit")) === ErrorCode.NONE) {
          attempt.acknowledged = true;
          this.#checkIdentity(client);
          continue;
        }
      }
      await this.#init(client);
    }
  }

  async #init(client: TransactionalClient): Promise<void> {
    const options = { timeoutMs: this.random.pick([40, 120, TIMEOUT_MS]), again: this.random.chance(0.5) };
    let code = await this.#insist(() => client.init(options));
    if (code === ErrorCode.PRODUCER_FENCED) code = await this.#insist(() => client.init({ ...options, again: false }));
    if (code !== ErrorCode.NONE) throw new Violation(`InitProducerId answers ${code}`);
    this.#checkIdentity(client);
  }

  #checkIdentity(client: TransactionalClient): void {
    const { producerId, producerEpoch } = client.identity;
    const isOwn = (this.#owners.get(producerId) ?? client) === client;
    if (!isOwn || !Number.isSafeInteger(producerId) || producerId < 0 || producerEpoch > LAST_EPOCH) {
      throw new Violation(`${client.transactionalId} is given producer id ${producerId}, epoch ${producerEpoch}`);
    }
    this.#owners.set(producerId, client);
  }

  /** Answers whether everything was acknowledged. */
  async #write(client: TransactionalClient, attempt: Attempt): Promise<boolean> {
    const { random } = this;
    const participants = Array.from({ length: PARTITIONS }, (_, i) => i).filter(() => random.chance(0.6));
    if (client.protocol === 1 && participants.length > 0) {
      const code = await this.#insist(async () =>
        (await client.add(TOPIC, participants)).find((one) => one !== 0) ?? 0
      );
      if (code !== ErrorCode.NONE) return false;
    }
    for (const partition of participants) {
      const value = `${client.transactionalId}#${this.#values++}`;
      if (await this.#insist(() => client.produce(TOPIC, partition, [value])) !== ErrorCode.NONE) return false;
      attempt.written.set(value, partition);
    }
    if (participants.length > 0 && random.chance(0.4)) return true;
    const group = groupOf(client.transactionalId);
    if (client.protocol === 1 && await this.#insist(() => client.addOffsets(group)) !== ErrorCode.NONE) return false;
    const offset = ++this.#values;
    if (await this.#insist(() => client.commitOffset(group, TOPIC, 0, offset)) !== ErrorCode.NONE) return false;
    // Without records nobody could tell whether it was committed.
    if (attempt.written.size === 0) return false;
    attempt.offset = offset;
    // Gives late markers time to find the transaction open.
    await sleep(this.clock, random.below(60));
    return true;
  }

  /** Repeats a request until it gets an answer that stands. */
  async #insist(request: () => Promise<number>): Promise<number> {
    for (let attempt = 0; attempt < 500; attempt++) {
      const code = await request().catch((error) => {
        if (!(error instanceof NoAnswer)) throw error;
        return ErrorCode.REQUEST_TIMED_OUT;
      });
      if (!repeated.has(code)) {
        if (code !== ErrorCode.NONE) this.refusals.set(code, (this.refusals.get(code) ?? 0) + 1);
        return code;
      }
      await sleep(this.clock, 20);
    }
    throw new Violation("a request is never answered");
  }

  async #untilOver(work: Promise<unknown>, trouble: () => Promise<void>): Promise<void> {
    let over = false;
    work.finally(() => over = true).catch(() => {});
    const failures: unknown[] = [];
    let making: Promise<void> | null = null;
    for (let turn = 0; !over; turn++) {
      if (turn > 20_000) throw new Violation("the clients never end");
      if (failures.length > 0) throw failures[0];
      // Trouble comes in the middle of things.
      for (let step = this.random.between(1, 60); step > 0; step--) await null;
      if (making === null && this.random.chance(0.15)) {
        making = trouble().catch((error) => void failures.push(error)).finally(() => making = null);
      }
      this.clock.advance(this.random.below(8));
    }
    await work;
    while (making !== null) {
      await this.#settle();
      this.clock.advance(10);
    }
    if (failures.length > 0) throw failures[0];
  }

  async #settle(): Promise<void> {
    for (const { disk } of this.#nodes) await disk.settle();
  }

  #newDisk(): SimulatedDisk {
    const random = this.random.fork();
    const options = { random, clock: this.clock, volume: this.#volume, starts: this.#starts++, syncTurns: 8 };
    return new SimulatedDisk({ ...options, isWindows: true });
  }

  #clusterOf(nodeId: number): Cluster {
    const alive = () =>
      this.#nodes.filter(({ id, broker }) => broker !== null || this.#unreachable.has(id)).map(({ id }) => id);
    return {
      addresses: () => alive().map((id) => ({ nodeId: id, host: "advertised", port: 1, rack: null })),
      nodeIds: alive,
      registeredIds: alive,
      isAlive: (id) => alive().includes(id),
      isListed: (id) => alive().includes(id) && !this.#unreachable.has(id),
      isDrained: () => false,
      leadershipOf: (topic, partition) => {
        const keeper = this.#keepers.get(keyOf({ topic, partition }));
        if (keeper === undefined) return null;
        return { nodeId: keeper.node.id, leaderEpoch: keeper.epoch, movesTo: null, chosen: null };
      },
      report: () => [],
      registered: () => [],
      chooseLeaders: () => Promise.resolve(),
      eventually: (condition) => Promise.resolve(condition()),
      coordinatorOf: (kind, shard) => this.#keepers.get(keyOf({ topic: kind, partition: shard }))?.node.id ?? null,
      controllerId: nodeId,
    };
  }

  #connectionsOf(from: Node) {
    const { disk } = from;
    return {
      call: async (to: number, ...args: Parameters<TestBroker["call"]>) => {
        const { broker, killed } = this.#nodes.find(({ id }) => id === to)!;
        // A killed process asks nobody any more.
        if (disk.crashed) return await new Promise<never>(() => {});
        if (broker === null) return null;
        // Clones are made when the clock stands still, so a lost reply would never be asked for again.
        if (args[0] === abortTransactionsRequest) {
          return { errorCode: await broker.broker.transactions.ofShard(args[3].shard).abortIn(args[3]) };
        }
        if (args[0] === writeTxnMarkersRequest && this.random.chance(DELAY)) {
          for (let copies = this.random.between(1, 2); copies > 0; copies--) {
            this.clock.schedule(this.random.below(400), () => void broker.call(...args).catch(() => {}));
          }
          return null;
        }
        // Whole transactions fit between the cuts of two brokers.
        const answering = args[0] === snapshotStepRequest
          ? sleep(this.clock, this.random.pick([0, 0, 0, 200])).then(() =>
            broker.broker.snapshots.participant.step(args[3] as never)
          )
          : broker.call(...args);
        const reply = await Promise.race([answering, killed.promise]).catch(() => null);
        return this.random.chance(LOSS) ? null : reply;
      },
    } as never;
  }
}

function keyOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}
