/**
 * The contract between the console's server and its pages. An operation is `POST api/NAME` with a JSON body, and fails
 * with `{ error }`. Times are in ms since 1970, and rates are per second. Null means unknown, or not permitted.
 */

import type { TopicPartition } from "../../base/topic_partition.ts";
import type { Input as BrokerInput, Output as BrokerOutput } from "../../operations/table.ts";
import type { Acl, AclOperation, ResourceKind } from "../../security/authorization/acl.ts";
import type { RecoveryChanges, RecoveryQueries } from "./recovery_api.ts";

/** What a person has been shown of the cluster. */
export type Basis = readonly { name: string; value: string | null }[];

/** Operations that change nothing. */
export interface Queries extends RecoveryQueries {
  account(input: Nothing): Account;
  may(input: Need): boolean;
  cluster(input: Nothing): Cluster;
  health(input: Nothing): Health;
  planRebalance(input: RebalanceParams): RebalancePlan;
  volume(input: Nothing): Volume;
  topics(input: Nothing): TopicSummary[];
  topic(input: { topic: string }): Topic;
  offsets(input: { topic: string; partitions: number[] }): OffsetRange[];
  settings(input: SettingsOwner): readonly Setting[];
  search(input: Search): SearchStep;
  message(input: TopicPartition & { offset: number } & Pick<Search, "topicId" | "isDownload">): Message;
  /** `missing` has the brokers that could not list theirs. */
  clients(input: Nothing): { clients: readonly Client[]; missing: readonly number[] };
  /** Not complete while a coordinator does not respond, or is being replaced. */
  groups(input: Nothing): { all: (GroupSummary & { isMeasured: boolean })[]; isComplete: boolean };
  group(input: { group: string }): Group;
  /** What the coordinator has measured lately, oldest first. */
  lagHistory(input: { group: string }): { atMs: number; lag: number; lagSeconds: number | null }[];
  /** `missing` has the brokers that could not list theirs. */
  transactions(input: Nothing): { all: Transaction[]; missing: number[] };
  hangingTransactions(input: { olderThanMs: number }): HangingTransaction[];
  subjects(input: Nothing): SubjectSummary[];
  subject(input: { subject: string }): Subject;
  /** Each line begins with "+", "-" or a space. */
  schema(input: { subject: string; version: number; comparedWith: number }): SubjectSummary & { lines: string[] };
  users(input: Nothing): User[];
  quotas(input: Nothing): Quota[];
  /** All ACLs, or those that cover a topic. Null if the brokers have no authorizer. */
  acls(input: { topic?: string }): Acl[] | null;
  checkAccess(input: AccessQuestion): { isAllowed: boolean; reason: string };
}

/**
 * The inputs of operations that change something. A read-only console refuses them. `api/NAME/preview` changes nothing, and
 * returns a {@link Preview}. `api/NAME` takes its `params` with its `state`, and returns an {@link Outcome}. While
 * the change runs, it answers with the status 202, and is asked again.
 */
export interface Changes extends RecoveryChanges {
  drain: { nodeId: number };
  cancelDrain: { nodeId: number };
  forgetBroker: { nodeId: number };
  rebalance: RebalanceParams;
  createTopic: { topic: string; partitions?: number; settings: Record<string, string> };
  addPartitions: { topic: string; partitions: number };
  deleteTopic: { topic: string };
  /** The offset -1 is the end. */
  deleteRecords: { cuts: (Partitions & { offset: number })[] };
  /** A target without offsets is searched. A preview pins the offsets, and what it may have missed. */
  eraseRecords: {
    targets: (Partitions & { topicId?: string | undefined; offsets?: number[] })[];
    search?: SearchForm;
    gaps?: { undecodedRecords: number; reasons: string[] };
  };
  alterSetting: SettingsOwner & { setting: string; value: string | null };
  produce: {
    topic: string;
    partition?: number;
    key: string | null;
    value: string | null;
    headers: [name: string, value: string][];
  };
  resetOffsets: { group: string; partitions: Partitions[]; to: ResetTarget };
  deleteGroup: { group: string };
  abortTransaction: Pick<Transaction, "transactionalId" | "startedAtMs">;
  abortHanging: TopicPartition & { startOffset: number };
  setPassword: { user: string; password: string; isNew: boolean };
  deleteUser: { user: string };
  /** In `holder`, `*` is the default. */
  alterQuota: { holder: Record<string, string>; quota: string; value: string | null };
  createAcls: { acls: Acl[] };
  deleteAcl: Acl;
}

export interface Preview {
  /** What the change applies to. */
  subject: string;
  effects: readonly string[];
  params: object;
  /** Goes back with the confirmation. A preview with an `estimate` gets old by itself. */
  state: { basis: Basis; digest: string; estimate: number | null };
  /** Goes back in the header `kaas-confirmation`. Any broker's console answers a repeated ID with the first outcome. */
  id: string;
  /** How it differs from the `state` that was sent along. After an edit, that has only a `basis`. */
  changes: readonly string[];
}

/** What the command of the same name prints. With `error`, it has not done everything. */
export interface Outcome {
  error?: string;
  lines: readonly string[];
  warnings: readonly string[];
  /** Whether it may have done more than it says, because an answer was lost. */
  isInDoubt?: boolean | undefined;
  /** Tells the server's outcome from one that the page has made up for lack of an answer. */
  isAnswer?: true;
  /** If the lines are meant to be filed: the name of that file. */
  receiptName?: string | undefined;
}

/** A permission. Without a name, on any topic. */
export interface Need {
  operation: Right;
  type: ResourceKind;
  name?: string;
}

export type Input<Name extends keyof Queries> = Parameters<Queries[Name]>[0];
export type Output<Name extends keyof Queries> = ReturnType<Queries[Name]>;
type Nothing = Record<string, never>;

export type { TopicPartition };

/** One partition, or with null all that the topic has at the time of the preview. */
interface Partitions {
  topic: string;
  partition: number | null;
}

/** What a user may do with a resource. A read-only console grants no changes. */
export type Right = AclOperation;

export interface Account {
  /** Null if the brokers ask for no login. */
  user: string | null;
  version: string;
  clusterId: string;
  isReadOnly: boolean;
  /** On the cluster. */
  rights: Right[];
  /** The arguments with which kcat connects, without the password. */
  kcat: string[];
}

export interface Rates {
  bytesIn: number;
  bytesOut: number;
  messagesIn: number;
}

export type BrokerState = "up" | "draining" | "drained" | "stopping" | "stopped" | "down";

export interface Reason {
  verdict: "healthy" | "degraded" | "unavailable";
  check: string;
  nodeIds: number[];
  text: string;
}

/** What `kaas health` prints. */
export interface Health {
  reasons: Reason[];
  brokers: {
    nodeId: number;
    state: BrokerState;
    version: string | null;
    uptimeMs: number | null;
    partitions: number;
    connections: number | null;
    addresses: readonly string[];
  }[];
  warnings: (BrokerOutput<"DescribeHealth">["warnings"][number] & { nodeIds: number[] })[];
}

export interface Quota {
  /** Names by `user`, `client-id` or `ip`; null for the default. */
  holder: Record<string, string | null>;
  quota: string;
  value: number;
}

export interface Broker {
  nodeId: number;
  address: string;
  state: BrokerState;
  /** Also while the broker does not run. */
  isDrainOrdered: boolean;
  isController: boolean;
  /** How many of the broker's workers are up. */
  workers: number;
  responds: boolean;
  rates: Rates | null;
}

export interface Move extends TopicPartition {
  from: number;
  to: number;
  atMs: number;
  /** Such as `handover` or `failover`. */
  cause: string;
  unavailableMs: number | null;
}

export interface Cluster {
  /** How many partitions have no leader that responds. */
  unavailable: number;
  /** What these figures mean for the verdict. */
  reasons: Reason[];
  brokers: Broker[];
  /** `leaders` has the node id for each partition, or -1. */
  topics: { name: string; leaders: number[] }[];
  /** Recent moves, the latest first. */
  moves: Move[];
}

export type RebalanceParams = Pick<BrokerInput<"Rebalance">, "by"> & { release: boolean };

export interface RebalancePlan {
  moves: readonly { partition: string; from: number; to: number }[];
  /** The load of each broker. Each array has two values: before and after the rebalance. */
  shares: readonly { broker: number; partitions: readonly number[]; bytesPerSecond: readonly number[] }[];
}

export interface Folder {
  path: string;
  totalBytes: number | null;
  freeBytes: number | null;
  /** The free bytes at which producers are refused. */
  reserveBytes: number;
  brokers: {
    nodeId: number;
    /** The folder's state, or the broker's state if the broker has not answered. */
    state: "healthy" | "slow" | "nearly full" | "full" | "hung" | "stopped" | "down" | "unknown";
    unwrittenBytes: number | null;
    syncMedianMs: number | null;
    syncP99Ms: number | null;
  }[];
}

export interface Volume {
  folders: Folder[];
  /** What these figures mean for the verdict. */
  reasons: Reason[];
}

/** A limit of -1 means none. `bytes` is per partition. */
export interface Retention {
  policy: string;
  ms: number;
  bytes: number;
  segmentMs: number;
  segmentBytes: number;
}

export interface TopicSummary {
  name: string;
  isInternal: boolean;
  partitionCount: number;
  bytes: number | null;
  /** Counts offsets, so also markers of transactions and what compaction has removed. */
  messages: number | null;
  rates: Rates | null;
  retention: Retention | null;
}

export interface Topic extends TopicSummary {
  topicId: string;
  /** Which topic this is, for the dialogs of its page. */
  basis: Basis;
  /** Changes when records of any topic have been erased. */
  erasures: number;
  rights: Right[];
  partitions: { partition: number; leader: number; replicas: readonly number[]; epoch: number; bytes: number | null }[];
}

export interface SettingsOwner {
  kind: "topic" | "broker";
  name: string;
}

export interface Setting {
  name: string;
  value: string | null;
  source: string;
  readOnly: boolean;
  hasEffect: boolean;
  documentation: string | null;
  /** The value, for the dialog that changes it. */
  basis: Basis;
}

/** A key, a value or a header's value. */
export interface Payload {
  size: number;
  format: "text" | "JSON" | "binary" | "Avro" | "Protobuf" | "JSON Schema";
  /** JSON for data with a schema, and hex for binary data. */
  text: string;
  base64: string;
  /** Why the data could not be decoded with its schema. */
  problem?: string | undefined;
}

export interface Message {
  partition: number;
  offset: number;
  timestamp: number;
  key: Payload | null;
  value: Payload | null;
  headers: [name: string, value: Payload | null][];
  /** Whether anything was shortened. The operation `message` returns the whole record. */
  isCut: boolean;
  /** In a download, unless the message was shortened: its line of `kaas consume --json`. */
  line?: string | undefined;
}

/** The offsets of a partition from `start` up to, but without, `end`. */
export interface OffsetRange {
  partition: number;
  start: number;
  end: number;
}

/** What a person has asked for in each partition. */
export interface SearchForm {
  from: "newest" | "oldest" | "offset" | "time" | "live";
  /** The offset or the time. */
  at: number;
  filterIn: "anywhere" | "key" | "value" | "header" | "expression";
  filter: string;
  /** That of the times in an expression. */
  timeZone?: string | undefined;
  /** That of the first step, so that "5m ago" means the same in all. */
  nowMs?: number | undefined;
}

export interface Search extends SearchForm, Partitions {
  /** The most messages that this step returns. */
  limit: number;
  /** That of the first step. The offsets of a search mean nothing in another topic of the same name. */
  topicId?: string | undefined;
  /** Continues a search. */
  rest?: OffsetRange[] | undefined;
  /** For `live`: the scope of the last search, after which this one begins. It returns the newest messages first. */
  after?: OffsetRange[] | undefined;
  /** Returns the oldest messages first, and whole unless they are large. */
  isDownload?: boolean | undefined;
}

export interface SearchStep {
  topicId?: string;
  nowMs?: number | undefined;
  messages: Message[];
  /** How many records this step has searched, and how many of those could not be decoded or compared. */
  searched: number;
  undecoded: number;
  /** Why the first of them could not. */
  problem?: string;
  /** What has not been searched. */
  rest: OffsetRange[];
  /** In the first step: all that the search covers, and how many offsets after that wait for open transactions. */
  scope?: OffsetRange[];
  heldBack?: number;
}

export type Client = BrokerOutput<"DescribeClients">[number];

export interface GroupSummary {
  name: string;
  type: string;
  state: string;
  topics: string[];
  lag: number | null;
  lagSeconds: number | null;
  /** As in `kaas groups`. */
  progress: string | null;
}

export interface Group extends GroupSummary {
  /** Where the next record waits for an open transaction. */
  blocked: TopicPartition[];
  members: readonly {
    memberId: string;
    clientId: string;
    host: string;
    partitions: readonly TopicPartition[];
    tasks?: Record<"active" | "standby", readonly string[]>;
  }[];
  offsets: (TopicPartition & {
    offset: string | null;
    end: number | null;
    lag: number | null;
    lagSeconds: number | null;
    /** `unread`: no member reads the topic. `uncommitted`: assigned, and without a commit. */
    standing: "committed" | "out of range" | "uncommitted" | "unread";
    backlog?: Backlog;
  })[];
}

/** The parts of a share group's lag. */
interface Backlog extends Record<"waiting" | "locked" | "delayed" | "deadLetters", number> {
  locks: readonly { memberId: string; count: number }[];
}

export type ResetTarget =
  | { kind: "earliest" | "latest" }
  | { kind: "offset"; offset: number }
  | { kind: "shift"; by: number }
  | { kind: "time"; ms: number };

export interface Transaction {
  transactionalId: string;
  state: string;
  producerId: number;
  /** Both are null unless the transaction is open. */
  startedAtMs: number | null;
  openMs: number | null;
  partitions: readonly TopicPartition[];
}

export interface HangingTransaction extends TopicPartition {
  startOffset: number;
  producerId: number;
  lastRecordAt: string;
}

/** A subject of the schema registry, at one version. */
export interface SubjectSummary {
  name: string;
  type: "AVRO" | "PROTOBUF" | "JSON";
  version: number;
  id: number;
  createdMs: number;
}

export interface Subject {
  versions: number[];
  compatibility: string;
}

export interface User {
  name: string;
  mechanisms: string[];
}

export type AccessQuestion = Omit<Acl, "patternType" | "permission">;
