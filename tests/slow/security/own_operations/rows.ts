/**
 * What each of kaas's own APIs and each operation of the console reads and writes. The rights that it needs follow from
 * that, by {@link READ} and {@link WRITE}. The rows run in their order, on the cluster of `own_operations_test.ts`.
 */

import type { Operations } from "../../../../lib/admin/console/server/operations/operation.ts";
import type { OperationName } from "../../../../lib/operations/table.ts";
import type { Acl, AclOperation, ResourceKind } from "../../../../lib/security/authorization/acl.ts";
import { aclOf } from "../../../support/clients/loose_client.ts";

const on = (type: ResourceKind, operation: AclOperation) => (name?: string): Acl =>
  aclOf({ type, operation, ...name !== undefined && { name } });

const READ = {
  records: on("topic", "Read"),
  topic: on("topic", "Describe"),
  settings: on("topic", "DescribeConfigs"),
  group: on("group", "Describe"),
  transaction: on("transactionalId", "Describe"),
  cluster: on("cluster", "Describe"),
  brokerSettings: on("cluster", "DescribeConfigs"),
};
const WRITE = {
  records: on("topic", "Write"),
  newTopic: on("topic", "Create"),
  deletion: on("topic", "Delete"),
  partitions: on("topic", "Alter"),
  settings: on("topic", "AlterConfigs"),
  offsets: on("group", "Read"),
  offsetsIn: on("topic", "Read"),
  groupDeletion: on("group", "Delete"),
  transaction: on("transactionalId", "Write"),
  cluster: on("cluster", "Alter"),
  brokerSettings: on("cluster", "AlterConfigs"),
};

export interface Row {
  /** A request or the console's input. `deletedId` stands for the ID of the deleted topic that `topic` names. */
  readonly input?: object;
  readonly reads?: readonly Acl[];
  readonly writes?: readonly Acl[];
  /** For a listing, which is never refused: a part of the answer that only those rights reveal. */
  readonly shows?: RegExp;
  /** What the operation says when it has passed all checks of rights, if the cluster gives it nothing to do. */
  readonly fails?: RegExp;
  /** The refusal, if it may also hide that something exists. */
  readonly hides?: RegExp;
  /** Rights that the user has throughout, without which the operation has nothing to look at. */
  readonly given?: readonly Acl[];
  /** Whether a success names the partitions of all topics, as Kafka's ListPartitionReassignments does. */
  readonly listsAllPartitions?: true;
}

/** No ACL admits a client to these APIs. */
export const BETWEEN_BROKERS = [
  ...["DescribeLag", "ForwardRegistryCall", "ShareState", "VerifyShareTopic", "AppendDeadLetters"],
  ...["SnapshotStep", "IncrementStep", "RestoreOffsets", "AbortTransactions"],
];

/** The rows of an operation that makes the topic `name` with the records of `source`. */
function copies(name: string, source: string, input: object, own: Pick<Row, "writes">): Row {
  const writes = [WRITE.newTopic(name), WRITE.records(name), ...own.writes ?? []];
  return {
    input: { topic: source, newName: name, ...input },
    reads: name === source ? [] : [READ.records(source)],
    writes,
  };
}

const configs = [{ name: "retention.ms", value: "-1" }];
const settings = { "retention.ms": "-1" };
const administers = { writes: [WRITE.cluster()] };
const movesPartitions = { ...administers, listsAllPartitions: true } as const;
const replaces = (topic: string) => ({ writes: [WRITE.cluster(), WRITE.deletion(topic)] });
const configures = (topic: string) => ({ writes: [WRITE.cluster(), WRITE.settings(topic)] });

const deleted = { topicId: "deletedId" };

export const API_ROWS: Readonly<Record<OperationName, readonly Row[]>> = {
  DescribeStatus: [
    { input: { includeSizes: true }, reads: [READ.cluster(), READ.topic("orders")], shows: /"sizes":\[.*orders/ },
    {
      input: { includeGroups: true },
      reads: [READ.group("billing"), READ.topic("orders")],
      shows: /"billing","partitions":\[.*orders/,
    },
  ],
  DescribeLag: [{
    input: { positions: [{ topic: "orders", partition: 0, offset: 0 }] },
    reads: [READ.topic("orders")],
    shows: /"lag":\d/,
  }],
  DescribeClients: [{ reads: [READ.cluster()], shows: /"clientId"/ }],
  DescribeHealth: [{ input: { includePartitions: true }, reads: [READ.brokerSettings()] }],
  DrainBroker: [{ input: { nodeId: 0, action: "status" }, ...movesPartitions }],
  Rebalance: [{ input: { dryRun: true }, ...movesPartitions }],
  TryAccessChange: [administers],
  TrySettingsChange: [
    {
      input: { described: [{ type: 2, name: "orders" }], settings: ["retention.ms"] },
      reads: [READ.settings("orders")],
      shows: /"before":\["/,
    },
    {
      input: { described: [{ type: 4, name: "0" }], settings: ["retention.ms"] },
      reads: [READ.brokerSettings()],
      shows: /"before":\["/,
    },
  ],
  EraseRecords: [
    {
      input: { topic: "orders", partition: 0, offsets: [], includesDeleted: true },
      writes: [WRITE.deletion("orders")],
    },
    {
      input: { topic: "orders", partition: 0, offsets: [0], validateOnly: true },
      reads: [READ.records("orders")],
      writes: [WRITE.deletion("orders")],
    },
  ],
  FinishErasure: [{ input: { topic: "orders" }, writes: [WRITE.deletion("orders")] }],
  CreateSnapshot: [{ input: { name: "api", topics: null }, ...administers }],
  ListSnapshots: [{ reads: [READ.cluster()] }],
  CloneTopic: [
    copies("clone", "orders", {}, administers),
    copies("clone-settings", "orders", { configs }, configures("clone-settings")),
    copies(
      "clone-offsets",
      "orders",
      { groups: ["billing"] },
      { writes: [WRITE.cluster(), WRITE.offsets("billing"), WRITE.offsetsIn("clone-offsets")] },
    ),
    copies("clone", "clone", { timeMs: 2 ** 45, replaces: true }, replaces("clone")),
    {
      ...copies("orders", "orders", { replaces: true, snapshot: "api" }, replaces("orders")),
      fails: /1 group that you may not describe/,
    },
    copies("orders", "orders", { replaces: true, snapshot: "api", validateOnly: true }, replaces("orders")),
  ],
  DeleteSnapshot: [{ input: { id: "api" }, ...administers }],
  ListDeletedTopics: [{ reads: [READ.topic("gone-1")], shows: /gone-1/ }],
  FindCopies: [{ input: { topic: "orders" }, reads: [READ.topic("orders")] }],
  TryUndelete: [{
    input: { topic: "gone-1", ...deleted, newName: "orders" },
    reads: [READ.topic("gone-1"), READ.topic("orders")],
  }],
  PurgeTopic: [{ input: { topic: "gone-1", ...deleted }, writes: [WRITE.deletion("gone-1")] }],
  UndeleteTopic: [
    {
      input: { topic: "gone-2", ...deleted, newName: "gone-2" },
      writes: [WRITE.deletion("gone-2"), WRITE.newTopic("gone-2")],
    },
    {
      input: { topic: "gone-3", ...deleted, newName: "gone-3", configs },
      writes: [WRITE.deletion("gone-3"), WRITE.newTopic("gone-3"), WRITE.settings("gone-3")],
    },
    copies("renamed", "gone-4", { ...deleted }, { writes: [WRITE.deletion("gone-4")] }),
    copies(
      "renamed",
      "gone-5",
      { ...deleted, replaces: true },
      { writes: [WRITE.deletion("gone-5"), WRITE.deletion("renamed")] },
    ),
    {
      ...copies(
        "orders",
        "gone-6",
        { ...deleted, replaces: true },
        { writes: [WRITE.deletion("gone-6"), WRITE.deletion("orders")] },
      ),
      fails: /1 group that you may not describe/,
    },
    { ...copies("secret_topic", "gone-6", { ...deleted }, { writes: [WRITE.deletion("gone-6")] }), fails: /collides/ },
  ],
  ImportTopics: [{
    input: { topics: ["imported"] },
    writes: [WRITE.cluster(), WRITE.newTopic("imported"), WRITE.records("imported")],
    fails: /no import has prepared/,
  }],
  RunBackup: [administers],
  DescribeBackup: [{ reads: [READ.cluster()] }],
  VerifyBackup: [{ input: { backup: null }, ...administers }],
  RestoreTopic: [
    copies("restored", "orders", { url: null, backup: null }, administers),
    copies("restored-settings", "orders", { url: null, backup: null, configs }, configures("restored-settings")),
    copies(
      "restored-offsets",
      "orders",
      { url: null, backup: null, groups: ["billing"] },
      { writes: [WRITE.cluster(), WRITE.offsets("billing"), WRITE.offsetsIn("restored-offsets")] },
    ),
    copies("clone", "clone", { url: null, backup: null, replaces: true }, replaces("clone")),
  ],
  // The routes have their rows in `http_test.ts` and `tenants_test.ts` of `tests/slow/registry`.
  CallRegistry: [{ input: { method: "GET", path: "/subjects" }, reads: [READ.topic("orders")], shows: /orders-value/ }],
};

const orders = { topic: "orders" };
const bobsAcl = aclOf({ principal: "User:bob" });
const describesCluster = { reads: [READ.cluster()] };

export const CONSOLE_ROWS: Readonly<Record<keyof Operations, readonly Row[]>> = {
  account: [{}],
  cluster: [{ reads: [READ.topic("orders")], shows: /orders/ }],
  health: [{ reads: [READ.brokerSettings()] }],
  volume: [{ ...describesCluster, shows: /freeBytes/ }],
  forgetBroker: [{ input: { nodeId: 7 }, ...administers, fails: /no broker 7/ }],
  drain: [{ input: { nodeId: 7 }, ...administers, fails: /broker 7/ }],
  cancelDrain: [{ input: { nodeId: 0 }, ...movesPartitions }],
  planRebalance: [{ input: { release: false }, ...movesPartitions }],
  rebalance: [{ input: { release: false }, ...movesPartitions }],

  topics: [{ reads: [READ.topic("orders")], shows: /orders/ }],
  topic: [{ input: orders, reads: [READ.topic("orders")] }],
  offsets: [{ input: { ...orders, partitions: [0] }, reads: [READ.topic("orders")] }],
  createTopic: [{ input: { topic: "new", partitions: 1, settings: {} }, writes: [WRITE.newTopic("new")] }],
  addPartitions: [{ input: { topic: "new", partitions: 2 }, writes: [WRITE.partitions("new")] }],
  settings: [
    { input: { kind: "topic", name: "new" }, reads: [READ.settings("new")] },
    { input: { kind: "broker", name: "0" }, reads: [READ.brokerSettings()] },
  ],
  alterSetting: [
    { input: { kind: "topic", name: "new", setting: "retention.ms", value: "-1" }, writes: [WRITE.settings("new")] },
    { input: { kind: "broker", name: "", setting: "log.retention.ms", value: "-1" }, writes: [WRITE.brokerSettings()] },
  ],
  produce: [{
    input: { topic: "new", partition: 0, key: null, value: "v", headers: [] },
    writes: [WRITE.records("new")],
  }],
  message: [{ input: { ...orders, partition: 0, offset: 0 }, reads: [READ.records("orders")] }],
  search: [{
    input: { ...orders, partition: null, from: "oldest", at: 0, filterIn: "anywhere", filter: "", limit: 1 },
    reads: [READ.records("orders")],
  }],
  eraseRecords: [{
    input: { targets: [{ topic: "new", partition: 0, offsets: [0] }] },
    reads: [READ.records("new")],
    writes: [WRITE.deletion("new")],
  }],
  deleteRecords: [{ input: { cuts: [{ topic: "new", partition: 0, offset: -1 }] }, writes: [WRITE.deletion("new")] }],
  deleteTopic: [{ input: { topic: "new" }, writes: [WRITE.deletion("new")] }],

  groups: [{ reads: [READ.group("billing")], shows: /billing/ }],
  group: [{ input: { group: "billing" }, reads: [READ.group("billing")] }],
  lagHistory: [{ input: { group: "audit" }, reads: [READ.group("audit"), READ.topic("orders")], shows: /"lag":/ }],
  resetOffsets: [{
    input: { group: "billing", partitions: [{ topic: "orders", partition: null }], to: { kind: "earliest" } },
    writes: [WRITE.offsets("billing"), WRITE.offsetsIn("orders")],
  }],
  deleteGroup: [{ input: { group: "billing" }, writes: [WRITE.groupDeletion("billing")] }],

  subjects: [{ reads: [READ.topic("orders")], shows: /orders-value/ }],
  subject: [{ input: { subject: "orders-value" }, reads: [READ.topic("orders")] }],
  schema: [{ input: { subject: "orders-value", version: 1, comparedWith: 1 }, reads: [READ.topic("orders")] }],

  deletedTopics: [{ reads: [READ.topic("gone-7")], shows: /gone-7/ }],
  purgeTopic: [{ input: { topic: "gone-7", topicId: "deletedId" }, writes: [WRITE.deletion("gone-7")] }],
  undeleteTopic: [
    {
      input: { topic: "gone-8", topicId: "deletedId", newName: "gone-8" },
      writes: [WRITE.deletion("gone-8"), WRITE.newTopic("gone-8")],
      hides: /needs the permission|may not describe it/,
    },
    copies(
      "web",
      "gone-9",
      { topicId: "deletedId", settings },
      { writes: [WRITE.deletion("gone-9"), WRITE.settings("web")] },
    ),
  ],
  createSnapshot: [{ input: { name: "web", topics: null }, ...administers }],
  snapshots: [describesCluster],
  cloneTopic: [copies("web-clone", "orders", { snapshot: "web", settings }, configures("web-clone"))],
  restoreTopic: [{ ...copies("web-clone", "web-clone", { snapshot: "none" }, replaces("web-clone")), fails: /none/ }],
  deleteSnapshot: [{ input: { snapshot: "web" }, ...administers }],

  runBackup: [administers],
  backup: [describesCluster],
  verifyBackup: [{ input: { backup: "none" }, ...administers, fails: /has no backup none/ }],
  restoreBackedUpTopic: [
    { ...copies("web-restored", "orders", { backup: "none", settings }, configures("web-restored")), fails: /none/ },
  ],

  clients: [{ reads: [READ.cluster()], shows: /"clientId"/ }],
  transactions: [{ reads: [READ.transaction("payer")], shows: /payer/ }],
  hangingTransactions: [{ input: { olderThanMs: 0 }, given: [READ.topic("orders")], reads: [READ.records("orders")] }],
  // The marker is written by WriteTxnMarkers, which is compared with Kafka's.
  abortHanging: [{
    input: { ...orders, partition: 0, startOffset: 0 },
    reads: [READ.records("orders")],
    fails: /no open transaction/,
  }],
  // The abort itself is an InitProducerId, which is compared with Kafka's.
  abortTransaction: [{
    input: { transactionalId: "payer" },
    reads: [READ.transaction("payer")],
    fails: /nothing to abort/,
  }],

  setPassword: [{ input: { user: "bob", password: "a long password", isNew: true }, ...administers }],
  users: [describesCluster],
  deleteUser: [{ input: { user: "bob" }, ...administers }],
  alterQuota: [{
    input: { holder: { user: "bob" }, quota: "producer_byte_rate", value: "1000" },
    writes: [WRITE.brokerSettings()],
  }],
  quotas: [{ reads: [READ.brokerSettings()] }],
  createAcls: [{ input: { acls: [bobsAcl] }, ...administers }],
  acls: [describesCluster],
  checkAccess: [{ input: { ...bobsAcl, host: "127.0.0.1" }, ...describesCluster }],
  deleteAcl: [{ input: bobsAcl, ...administers }],
};
