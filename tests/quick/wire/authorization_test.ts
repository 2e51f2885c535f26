/** What the comparison with Kafka cannot show: effects, rights that change, the file, trial mode, audit and commands. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { GROUP_SHARDS } from "../../../lib/cluster/membership/shard_layout.ts";
import { batchOf, fetchedValues, type WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { type Loose, LooseClient, plainUsers } from "../../support/clients/loose_client.ts";
import { JOINING_THREAD } from "../../support/groups/streams_group_world.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { loggedLines } from "../network/server/toy_broker.ts";

const DENIED = ErrorCode.TOPIC_AUTHORIZATION_FAILED;

interface World {
  readonly wire: WireBroker;
  readonly logged: Loose[];
  /** Connects as a user, or as a super user. */
  as(user?: string): Promise<LooseClient>;
}

/** The topics `t` and `u` exist. */
function securedTest(name: string, settings: object, test: (world: World) => Promise<void>): void {
  Deno.test(name, async () => {
    const { logged, logger } = loggedLines();
    const listeners = ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"];
    await withWireBroker(
      async (wire) => {
        using clients = new DisposableStack();
        for (const topic of ["t", "u"]) await wire.createTopic(topic);
        const as = async (user?: string) =>
          clients.use(await LooseClient.connect(wire.broker.listeners[user ? 1 : 0].port, user));
        await test({ wire, logged, as });
      },
      { ...plainUsers("alice", "bob"), listeners, ...settings },
      { logger },
    );
  });
}

Deno.test("Without an authorizer, every version of the ACL APIs answers SECURITY_DISABLED", () =>
  withWireBroker(async (wire) => {
    const client = new LooseClient(wire.client);
    for (const version of [0, 1, 2, 3]) {
      const results = [
        await client.call("DescribeAcls", {}, version),
        ...(await client.call("CreateAcls", { creations: [{}] }, version)).results,
        ...(await client.call("DeleteAcls", { filters: [{}] }, version)).filterResults,
      ];
      assert.deepEqual(results.map(({ errorCode }) => errorCode), [54, 54, 54]);
    }
  }));

securedTest("A partly authorized request takes effect only for its authorized topics", {}, async ({ wire, as }) => {
  const admin = await as();
  const alice = await as("alice");
  await admin.grant(
    { operation: "All" },
    { name: "*", operation: "Describe" },
    { type: "group", name: "g", operation: "All" },
  );
  await admin.grant({ name: "new", operation: "Create" });
  const both = (fields: object) => ["u", "t"].map((name) => ({ name, ...fields }));
  await alice.call("Produce", {
    acks: -1,
    timeoutMs: 30_000,
    topicData: both({ partitionData: [{ records: batchOf(["v"]) }] }),
  }, 12);
  assert.deepEqual([(await wire.listOffset("u", -1)).offset, (await wire.listOffset("t", -1)).offset], [0, 1]);

  const offsets = (committedOffset: number) => ({
    groupId: "g",
    topics: both({ partitions: [{ committedOffset }], partitionIndexes: [0] }),
  });
  const committed = async () =>
    (await admin.call("OffsetFetch", offsets(0), 7)).topics.map((topic: Loose) => topic.partitions[0].committedOffset);
  await until(async () => (await committed()).length > 0, "the coordinator");
  await admin.call("OffsetCommit", offsets(1), 8);
  await alice.call("OffsetCommit", offsets(2), 8);
  assert.deepEqual(await committed(), [1, 2]);
  await alice.call("OffsetDelete", offsets(0));
  assert.deepEqual(await committed(), [1, -1]);

  const create = () => alice.call("Metadata", { topics: [{ name: "other" }, { name: "new" }] });
  await until(async () => (await create()).topics[1].errorCode === 0, "the new topic");
  await alice.call("DeleteTopics", { timeoutMs: 30_000, topics: both({}) });
  const { topics } = await admin.call("Metadata", { topics: null });
  assert.deepEqual(topics.map(({ name }: Loose) => name).sort(), ["__consumer_offsets", "new", "u"]);
});

securedTest("An unauthorized topic does not count towards CreatePartitions' limit", {}, async ({ as }) => {
  const admin = await as();
  await admin.grant({ operation: "Alter" });
  const topics = ["t", "u"].map((name) => ({ name, count: 6000, assignments: null }));
  const errorsOf = async (client: LooseClient) => {
    const { results } = await client.call("CreatePartitions", { topics, validateOnly: true });
    return results.map(({ errorCode }: Loose) => errorCode);
  };
  assert.deepEqual(await errorsOf(admin), [ErrorCode.POLICY_VIOLATION, ErrorCode.POLICY_VIOLATION]);
  assert.deepEqual(await errorsOf(await as("alice")), [ErrorCode.NONE, DENIED]);
});

securedTest("ACLs also apply to v0 requests, __consumer_offsets and inter-broker APIs", {}, async ({ wire, as }) => {
  const alice = await as("alice");
  const client = alice.raw;
  await (await as()).grant({ type: "group", name: "*", operation: "All" });
  assert.equal((await wire.produce("t", batchOf(["v"]), { client, version: 0 })).errorCode, DENIED);
  assert.equal((await wire.fetch("t", 0, { client, version: 0 })).errorCode, DENIED);
  assert.equal((await wire.fetch("__consumer_offsets", 0, { client })).errorCode, DENIED);
  assert.deepEqual((await alice.call("Metadata", {}, 0)).topics, []);
  assert.equal((await alice.call("BrokerHeartbeat", {})).errorCode, ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
});

securedTest(
  "A fetch session is private to its principal, and revoking an ACL also affects a delayed Fetch",
  {},
  async ({ wire, as }) => {
    const admin = await as();
    const alice = await as("alice");
    const bob = await as("bob");
    await admin.grant({});
    const { sessionId } = await alice.call("Fetch", wire.fetchInput("t", { 0: 0 }, { sessionEpoch: 0 }));
    assert.equal(
      (await bob.call("Fetch", { sessionId, sessionEpoch: 1 })).errorCode,
      ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
    );
    await bob.call("Fetch", { sessionId, sessionEpoch: -1 });
    const next = async (sessionEpoch: number) => {
      const { responses } = await alice.call("Fetch", { sessionId, sessionEpoch, minBytes: 1, maxWaitMs: 60_000 });
      return [responses[0].partitions[0].errorCode, ...fetchedValues(responses[0].partitions[0].records)];
    };
    const waiting = next(1);
    await admin.revoke({});
    await wire.append("t", batchOf(["secret"]));
    assert.deepEqual([await waiting, await next(2)], [[DENIED], [DENIED]]);
    await admin.grant({});
    assert.deepEqual(await next(3), [0, "secret"]);
  },
);

securedTest(
  "A regex subscription matches only topics that the member may describe, also after a restart or an ACL change",
  {},
  async ({ wire, as }) => {
    await (await as()).grant({}, { principal: "User:*", type: "group", name: "g" });
    const join = async (user: string) => {
      const client = await as(user);
      const beat = {
        groupId: "g",
        memberId: user,
        rebalanceTimeoutMs: 60_000,
        subscribedTopicRegex: ".*",
        topicPartitions: [],
      };
      await until(async () => (await client.call("ConsumerGroupHeartbeat", beat)).errorCode === 0, "the join");
      const { groups: [{ members }] } = await (await as()).call("ConsumerGroupDescribe", { groupIds: ["g"] });
      const topicsOf = (member: Loose) => member.targetAssignment.topicPartitions.map((one: Loose) => one.topicName);
      return members.map((member: Loose) => `${member.memberId}:${topicsOf(member)}`).sort();
    };
    assert.deepEqual(await join("alice"), ["alice:t"]);
    await wire.restart();
    assert.deepEqual(await join("bob"), ["alice:t", "bob:"]);
    await (await as()).grant({ principal: "User:bob" }, { permission: "Deny", operation: "All" });
    assert.deepEqual(await join("bob"), ["alice:", "bob:t"]);
  },
);

securedTest("The Rust implementation's acls.json is enforced, and an unreadable one denies access", {
  "allow.everyone.if.no.acl.found": true,
}, async ({ wire, as }) => {
  const path = `${wire.folder}/__cluster/acls.json`;
  const entry = {
    principal: "User:alice",
    resource: { type: "topic", name: "t", patternType: "prefix" },
    operations: ["Read", "Future"],
  };
  const fileWith = (permission: string) => JSON.stringify({ version: 1, acls: [{ ...entry, permission }] });
  const reads = async (user: string, topic: string) => {
    const client = (await as(user)).raw;
    await wire.opened(topic, 0, client);
    return (await wire.fetch(topic, 0, { client })).errorCode;
  };
  await wire.restart(() => Deno.writeTextFile(path, fileWith("Allow")));
  assert.deepEqual([await reads("alice", "t"), await reads("bob", "t"), await reads("bob", "u")], [0, DENIED, 0]);
  await (await as()).revoke({});
  assert.deepEqual(JSON.parse(await Deno.readTextFile(path)).acls, [{
    ...entry,
    operations: ["Future"],
    permission: "Allow",
  }]);
  if (Deno.build.os !== "windows") assert.equal((await Deno.stat(path)).mode! & 0o777, 0o600);
  for (const text of ["{", fileWith("Deny")]) {
    await wire.restart(async () => {
      for (const file of [path, `${path}.copy`]) await Deno.writeTextFile(file, text);
    });
    await (await as()).grant({});
    assert.equal(await reads("bob", "u"), DENIED);
  }
});

securedTest(
  "authorizer.trial.enable only logs denials, but enforces them for changes to ACLs and users",
  { "authorizer.trial.enable": true },
  async ({ wire, logged, as }) => {
    const alice = await as("alice");
    assert.equal((await wire.produce("t", batchOf(["v"]), { client: alice.raw })).errorCode, 0);
    assert.equal((await alice.call("Metadata", { topics: null })).topics.length, 3);
    assert.equal((await alice.call("CreateAcls", { creations: [{}] })).results[0].errorCode, 31);
    assert.equal(
      (await alice.call("AlterUserScramCredentials", { deletions: [{ name: "x" }] })).results[0].errorCode,
      31,
    );
    assert.deepEqual(logged.filter(({ audit }) => audit).map(({ message, api }) => `${api}: ${message}`), [
      "CreateTopics: topic created",
      "CreateTopics: topic created",
      "Produce: access would be denied",
      "CreateAcls: access denied",
      "AlterUserScramCredentials: access denied",
    ]);
  },
);

securedTest(
  "The audit log records the principal, the action and the denying ACL, but no secrets",
  { "audit.log.level": "all" },
  async ({ wire, logged, as }) => {
    const admin = await as();
    const alice = await as("alice");
    await admin.grant({ permission: "Deny", host: "127.0.0.0/8" });
    await wire.fetch("t", 0, { client: alice.raw });
    const resources = [{ resourceType: 2, resourceName: "t", configs: [{ name: "retention.ms", value: "987654321" }] }];
    for (const validateOnly of [true, false]) await admin.call("IncrementalAlterConfigs", { resources, validateOnly });
    await wire.deleteTopic("u");
    const rule = "Deny User:alice Read on topic t from 127.0.0.0/8";
    const events = logged.filter(({ audit }) => audit).slice(1);
    assert.deepEqual(
      events.map((one) => [one.principal, one.message, one.topic ?? one.acl ?? one.rule ?? one.settings ?? one.client]),
      [
        ["User:ANONYMOUS", "topic created", "u"],
        ["User:alice", "authenticated", "127.0.0.1"],
        ["User:ANONYMOUS", "ACL created", rule],
        ["User:alice", "access denied", rule],
        ["User:ANONYMOUS", "settings changed", "retention.ms"],
        ["User:ANONYMOUS", "topic deleted", "u"],
      ],
    );
    assert.doesNotMatch(JSON.stringify(events), /987654321|secret/);
  },
);

securedTest(
  "A user's connections share its mutation quota, and connection_creation_rate limits an IP address",
  {},
  async ({ as, logged }) => {
    const admin = await as();
    await admin.grant({ principal: "User:*", type: "cluster", operation: "Create" });
    const limit = (entityType: string, entityName: string | null, key: string, value: number) =>
      admin.call("AlterClientQuotas", { entries: [{ entity: [{ entityType, entityName }], ops: [{ key, value }] }] });
    await limit("user", null, "controller_mutation_rate", 0.001);
    const codes = await Array.fromAsync(["alice", "alice", "bob"], async (user, at) => {
      const topics = [{ name: `n${at}`, numPartitions: 1, replicationFactor: 1 }];
      return (await (await as(user)).call("CreateTopics", { topics })).topics[0].errorCode;
    });
    assert.deepEqual(codes, [0, ErrorCode.THROTTLING_QUOTA_EXCEEDED, 0]);
    await limit("ip", "127.0.0.1", "connection_creation_rate", 1);
    await until(
      async () => (await as()).call("ListGroups", {}).then(() => false, () => true),
      "a connection to be refused",
    );
    assert.ok(logged.some(({ rule }) => rule === "connection_creation_rate=1"));
  },
);

for (const way of ["--bootstrap", "--data"]) {
  securedTest(`kaas admin acls allows, denies, lists, tests and removes with ${way}`, {}, async ({ wire, as }) => {
    const acls = async (line: string, code = 0) => {
      const ran = await run([
        "admin",
        "acls",
        ...line.split(" "),
        way,
        way === "--data" ? wire.folder : `127.0.0.1:${wire.port}`,
      ]);
      assert.equal(ran.code, code, ran.err);
      return ran.out + ran.err;
    };
    const client = (await as("alice")).raw;
    const reads = (code: number) =>
      until(async () => (await wire.fetch("t", 0, { client })).errorCode === code, `code ${code}`);
    await acls("allow alice --topic t --topic u --prefix --read --write");
    await reads(0);
    assert.match(
      await acls("test alice --topic top --write"),
      /is allowed: Allow User:alice Write on topic prefix t\n/,
    );
    await acls("deny * --topic t --operation all --host 127.0.0.0/8");
    await reads(DENIED);
    assert.match(await acls("test alice --topic t --read --host 127.0.0.1", 1), /is denied: Deny User:\* All/);
    assert.match(await acls("test ANONYMOUS --on-cluster --describe", way === "--data" ? 1 : 0), /super\.users/);
    assert.equal(JSON.parse(await acls("list --topic t --json")).length, 3);
    await acls("remove *", 1);
    await acls("remove * --deny --yes");
    await reads(0);
    assert.match(await acls("remove alice --write --yes"), /removed 2 ACLs/);
    for (const wrong of ["--read", "--topic t* --read", "--topic t --operation fly", "--topic t --read --host pc"]) {
      await acls(`deny alice ${wrong}`, 2);
    }
  });
}

for (const isTrial of [false, true]) {
  const name = `${
    isTrial ? "In authorizer trial mode" : "Without an authorizer"
  }, only brokers may verify transactions or write commit markers`;
  securedTest(name, { "authorizer.class.name": "", "authorizer.trial.enable": isTrial }, async ({ as, logged }) => {
    const alice = await as("alice");
    const local = await as();
    const id = { transactionalId: "x", transactionTimeoutMs: 60_000 };
    let producer: Loose;
    await until(async () => (producer = await alice.call("InitProducerId", id, 4)).errorCode === 0, "a producer id");
    const add = async (client: LooseClient, name: string, verifyOnly = false) => {
      const transactions = [{ ...id, ...producer, verifyOnly, topics: [{ name, partitions: [0] }] }];
      const { errorCode, resultsByTransaction: [result] } = await client.call("AddPartitionsToTxn", { transactions });
      return errorCode || result.topicResults[0].resultsByPartition[0].partitionErrorCode;
    };
    const mark = async (client: LooseClient, transactionResult: boolean) => {
      const markers = [{ ...producer, transactionResult, topics: [{ name: "t", partitionIndexes: [0] }] }];
      return (await client.call("WriteTxnMarkers", { markers })).markers[0].topics[0].partitions[0].errorCode;
    };
    const internal = async (
      client: LooseClient,
    ) => [await add(client, "t", true), await add(client, GROUP_SHARDS), await mark(client, true)];
    assert.deepEqual([await add(alice, "t"), await mark(alice, false)], [0, 0]);
    assert.deepEqual(await internal(alice), [31, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 31]);
    assert.deepEqual(await internal(local), [0, 0, 0]);
    assert.match(JSON.stringify(logged), /"WriteTxnMarkers","rule":"only for brokers"/);
  });
}

securedTest(
  "The internal topics of a streams group are created with the rights and quota of its members",
  {},
  async ({ as }) => {
    const admin = await as();
    const alice = await as("alice");
    const isTold = (changelog: object, wanted: RegExp, groupId = "g") =>
      until(async () => {
        const topology = { subtopologies: [{ sourceTopics: ["t"], stateChangelogTopics: [changelog] }] };
        const reply = await alice.call("StreamsGroupHeartbeat", { ...JOINING_THREAD, groupId, topology });
        return wanted.test(reply.status?.at(-1)?.statusDetail ?? "");
      }, `${wanted}`);
    await admin.grant({ type: "group", name: "*" }, { name: "*" });
    const ops = [{ key: "controller_mutation_rate", value: 0.001 }];
    await admin.call("AlterClientQuotas", {
      entries: [{ entity: [{ entityType: "user", entityName: "alice" }], ops }],
    });
    const log = { name: "log", topicConfigs: [{ key: "cleanup.policy", value: "compact" }] };
    await isTold(log, /log cannot be created: Topic authorization failed/);
    await admin.grant({ name: "*", operation: "Create" });
    await isTold({ name: "wide", replicationFactor: 3 }, /wide cannot be created: replication factor/, "wide");
    await isTold(log, /do not exist yet: log/);
    const resources = [{ resourceType: 2, resourceName: "log", configurationKeys: ["cleanup.policy"] }];
    await until(
      async () => (await admin.call("DescribeConfigs", { resources })).results[0].configs[0]?.value === "compact",
      "the changelog",
    );
    await isTold({ name: "more" }, /more cannot be created: .*(quota|rate)/, "more");
  },
);
