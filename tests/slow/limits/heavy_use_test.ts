/**
 * The heaviest honest use of each limit, from one address and with default settings. Apache Kafka serves all of it with
 * a heap of 1 GB, which `KAAS_TEST_BROKER=kafka` shows. Sizes are full in `test:release`.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { type SaslCredentials } from "../../../lib/security/sasl/client.ts";
import { saltPassword } from "../../../lib/security/sasl/scram.ts";
import { batchOf, fetchOf, WireClient } from "../../support/brokers/wire_broker.ts";
import { type Loose, LooseClient, plainUsers } from "../../support/clients/loose_client.ts";
import { RawClient, requestFrame } from "../../support/clients/raw_client.ts";
import { isFullSize, sized } from "../../support/full_size.ts";
import { Queue, Sharer } from "../../support/groups/share_client.ts";
import { internalTopic, JOINING_THREAD, topologyOf } from "../../support/groups/streams_group_world.ts";
import { brokerIsKaas, brokersAreOwned, startBroker, until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";
import { tryLogIn } from "../../support/security/sasl_steps.ts";

const PARTITIONS = 100;

function times<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}

/** Repeats a request while its coordinator is not ready. Any other error fails. */
function accepted(request: () => Promise<number>): Promise<void> {
  const { COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, NONE } = ErrorCode;
  const expected: number[] = [NONE, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR];
  return until(async () => {
    const errorCode = await request();
    assert.ok(expected.includes(errorCode), `error ${errorCode}`);
    return errorCode === NONE;
  }, "the coordinator");
}

Deno.test(
  sized("A broker admits heavy legitimate workloads"),
  { ignore: !brokersAreOwned || !hasOpenssl() },
  async (t) => {
    const port = freePort();
    const saslPort = freePort();
    const tlsPort = freePort();
    const listeners =
      `PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${saslPort},SASL_SSL://127.0.0.1:${tlsPort}`;
    using pki = new Pki();
    const issuer = await generateKeyPair("RS256");
    const keys = [{ ...await exportJWK(issuer.publicKey), kid: "key", alg: "RS256" }];
    const keysUrl = `file://${pki.write("keys.json", JSON.stringify({ keys }))}`;
    const security = "org.apache.kafka.common.security";
    const broker = await startBroker({
      port,
      environment: { HEAP: "1g", JAVA_TOOL_OPTIONS: `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${keysUrl}` },
      flags: [`--listen=SASL_PLAINTEXT=127.0.0.1:${saslPort}`, `--listen=SASL_SSL=127.0.0.1:${tlsPort}`],
      settings: {
        ...plainUsers("app", "outdated"),
        "delegation.token.secret.key": "secret",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": pki.path("broker.pem"),
        "listener.name.sasl_ssl.sasl.enabled.mechanisms": "SCRAM-SHA-256,OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": keysUrl,
        "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.expected.issuer": "issuer",
        ...!brokerIsKaas && {
          "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": `${security}.scram.ScramLoginModule required;`,
          "listener.name.sasl_ssl.oauthbearer.sasl.jaas.config":
            `${security}.oauthbearer.OAuthBearerLoginModule required;`,
          "listener.name.sasl_ssl.oauthbearer.sasl.server.callback.handler.class":
            `${security}.oauthbearer.OAuthBearerValidatorCallbackHandler`,
          "listeners": `${listeners},CONTROLLER://127.0.0.1:${port + 10_000}`,
          "advertised.listeners": listeners,
          "listener.security.protocol.map":
            "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
        },
      },
    });
    await using _ = { [Symbol.asyncDispose]: broker.stop };
    using admin = await LooseClient.connect(port);
    const wire = new WireClient(admin.raw);
    await wire.createTopic("wide", {}, PARTITIONS);
    await wire.createTopic("large", { "max.message.bytes": "10000000" });
    await until(async () => (await wire.fetch("large", 0)).errorCode === 0, "the leaders");
    for (const keyType of [0, 1]) await admin.call("FindCoordinator", { keyType, coordinatorKeys: ["any"] });

    /** Makes `count` calls, spread over so many connections. */
    async function spread(
      count: number,
      connections: number,
      call: (client: LooseClient, at: number) => Promise<void>,
    ) {
      let next = 0;
      const clients: LooseClient[] = [];
      while (clients.length < connections) {
        clients.push(await LooseClient.connect(port));
        await clients.at(-1)!.call("ApiVersions", {}, 0);
      }
      await Promise.all(clients.map(async (client) => {
        while (next < count) await call(client, next++);
      })).finally(() => clients.forEach(({ raw }) => raw.close()));
    }
    const logIn = async (user: string, password?: string) =>
      (await LooseClient.connect(saslPort, user, password)).raw.close();
    const commit = (client: LooseClient, groupId: string, count: number, committedMetadata = "") =>
      accepted(async () => {
        const topics = [{
          name: "wide",
          partitions: times(count, (partitionIndex) => ({ partitionIndex, committedMetadata })),
        }];
        return (await client.call("OffsetCommit", { groupId, topics }, 8)).topics[0].partitions[0].errorCode;
      });
    async function sendSmallRequests() {
      await admin.call("Metadata", { topics: null });
      const partitionData = times(12, (index) => ({ index, records: batchOf(["small"]) }));
      await admin.call("Produce", { acks: -1, timeoutMs: 30_000, topicData: [{ name: "wide", partitionData }] }, 9);
      assert.ok((await wire.fetch("wide", 0)).records!.length > 0);
      await admin.call("StreamsGroupHeartbeat", { groupId: "streams", memberId: "m", memberEpoch: 1 }, 0);
    }
    async function logInAtOnce(count: number, credentials: SaslCredentials) {
      using stack = new DisposableStack();
      const caCerts = [pki.read("ca.crt")];
      const clients: RawClient[] = [];
      while (clients.length < count) {
        clients.push(
          stack.use(await (await RawClient.connect(tlsPort)).startTls(caCerts)),
        );
      }
      for (const { errorCode } of await Promise.all(clients.map((client) => tryLogIn(client, credentials)))) {
        assert.equal(errorCode, 0);
      }
    }
    const firstBatchOf = (producerId: number) => batchOf(["first"], { producerId, producerEpoch: 0, baseSequence: 0 });
    const idOf = async (name: string) => (await admin.call("Metadata", { topics: [{ name }] })).topics[0].topicId;

    await t.step("slow consumers hold up no small request, and all get their records", async () => {
      await wire.append("large", batchOf(["x".repeat(8_000_000)]));
      const slow = await Promise.all(times(40, () => LooseClient.connect(port)));
      using _ = { [Symbol.dispose]: () => slow.forEach(({ raw }) => raw.close()) };
      for (const { raw } of slow) {
        await raw.send(fetchRequest, 12, fetchOf("large", 0, 12));
        await admin.call("Metadata", { topics: null });
      }
      await sendSmallRequests();
      await Promise.all(slow.map(async ({ raw }) => {
        while (!(await raw.receive(fetchResponse, 12)).body.responses[0]?.partitions[0].records?.length) {
          await raw.send(fetchRequest, 12, fetchOf("large", 0, 12));
        }
      }));
    });
    await t.step("slow consumers of 12 partitions with Ethernet-sized packets hold up no small request", async () => {
      if (!isAvailable("python3", succeeds("python3", "--version"))) return;
      const partitionData = times(12, (at) => ({ index: 20 + at, records: batchOf(["x".repeat(1_000_000)]) }));
      await admin.call("Produce", { acks: -1, timeoutMs: 30_000, topicData: [{ name: "wide", partitionData }] }, 9);
      const { topics: [topic], ...request } = fetchOf("wide", 0, 12);
      const partitions = partitionData.map(({ index }) => ({ ...topic.partitions[0], partition: index }));
      const frame = requestFrame(
        fetchRequest,
        12,
        { ...request, maxBytes: 50 << 20, topics: [{ ...topic, partitions }] },
        { correlationId: 1 },
      );
      const args = [`${import.meta.dirname}/slow_consumers.py`, `${port}`, "24", Buffer.from(frame).toString("hex")];
      await using slow = new Deno.Command("python3", { args, stdin: "piped", stdout: "piped" }).spawn();
      const output = slow.stdout.getReader();
      await output.read();
      await sendSmallRequests();
      await slow.stdin.close();
      assert.ok((await slow.status).success);
      await output.cancel();
    });
    await t.step("300 concurrent Produce requests with a large gzip batch succeed", async () => {
      const records = [{ value: randomBytes(900_000) }, { value: new Uint8Array(2_000_000) }];
      const batch = buildBatch({ timestamp: Date.now(), compression: Compression.gzip, records });
      await spread(300, 300, async ({ raw }) => {
        assert.equal((await wire.produce("large", batch, { client: raw, timeoutMs: 120_000 })).errorCode, 0);
      });
    });
    await t.step("900 consumers of 100 partitions each get a fetch session", () =>
      spread(900, 1, async (client) => {
        const topics = [{ topic: "wide", partitions: times(PARTITIONS, (partition) => ({ partition })) }];
        assert.notEqual((await client.call("Fetch", { sessionEpoch: 0, topics }, 12)).sessionId, 0);
      }));
    await t.step("an outdated password locks out neither other users nor the new password", async () => {
      const retry = async () => {
        using client = await LooseClient.connect(saslPort);
        await client.call("SaslHandshake", { mechanism: "PLAIN" });
        await client.call("SaslAuthenticate", { authBytes: new TextEncoder().encode("\0outdated\0former") });
      };
      const retries = times(40, () => retry().catch(() => {}));
      await Promise.race(retries);
      await Promise.all(times(20, (at) => logIn(at % 2 ? "app" : "outdated"))).finally(() => Promise.all(retries));
    });
    await t.step("3,000 clients connect, and then authenticate with PLAIN at once", async () => {
      const clients: LooseClient[] = [];
      using _ = { [Symbol.dispose]: () => clients.forEach(({ raw }) => raw.close()) };
      while (clients.length < 3000) {
        clients.push(...await Promise.all(times(40, () => LooseClient.connect(saslPort))));
        await Promise.all(clients.slice(-40).map((client) => client.call("SaslHandshake", { mechanism: "PLAIN" })));
      }
      const authBytes = new TextEncoder().encode("\0app\0secret");
      const replies = await Promise.all(clients.map((client) => client.call("SaslAuthenticate", { authBytes })));
      assert.ok(replies.every(({ errorCode }) => errorCode === 0));
    });
    await t.step("hundreds of clients authenticate at once with TLS and SCRAM", async () => {
      const scram = "SCRAM-SHA-256";
      const key = await saltPassword(scram, "secret", randomBytes(16));
      await admin.call("AlterUserScramCredentials", { upsertions: [{ name: "function", mechanism: 1, ...key }] });
      const credentials = { mechanism: scram, scram, user: "function", key } as const;
      await until(() => logInAtOnce(1, credentials).then(() => true, () => false), "the user");
      await logInAtOnce(isFullSize ? 5000 : 300, credentials);
    });
    await t.step(
      "hundreds of clients authenticate at once with TLS and OAuth tokens that list 500 groups",
      async () => {
        const claims = { sub: "function", aud: "kafka", iss: "issuer", groups: times(500, () => crypto.randomUUID()) };
        const token = await new SignJWT(claims).setProtectedHeader({ alg: "RS256", kid: "key" })
          .setIssuedAt().setExpirationTime("1h").sign(issuer.privateKey);
        await logInAtOnce(isFullSize ? 2000 : 400, { mechanism: "OAUTHBEARER", token });
      },
    );
    await t.step({
      name: "one user creates 1,500 delegation tokens",
      ignore: !isFullSize,
      async fn() {
        const request = { ownerPrincipalType: null, ownerPrincipalName: null, maxLifetimeMs: -1 };
        await Promise.all(times(50, async () => {
          using scheduler = await LooseClient.connect(saslPort, "app");
          for (let job = 0; job < 30; job++) {
            assert.equal((await scheduler.call("CreateDelegationToken", request)).errorCode, 0);
          }
        }));
      },
    });
    await t.step({
      name: "a partition accepts 120,000 producer IDs, and still deduplicates a late retry",
      ignore: !isFullSize,
      async fn() {
        const produce = async ({ raw }: LooseClient, at: number) => {
          assert.equal((await wire.produce("large", firstBatchOf(1e6 + at), { client: raw })).errorCode, 0);
        };
        await spread(120_000, 200, produce);
        const { highWatermark } = await wire.fetch("large", 0);
        await produce(admin, 60_000);
        assert.equal((await wire.fetch("large", 0)).highWatermark, highWatermark, "a late retry is recognized");
      },
    });
    await t.step("200 producers that write before the topic exists succeed exactly once on retry", async () => {
      const produce = async (client: LooseClient, at: number): Promise<boolean> => {
        const topicData = [{
          name: "late",
          partitionData: times(PARTITIONS, (index) => ({ index, records: firstBatchOf(at) })),
        }];
        const { responses } = await client.call("Produce", { acks: -1, timeoutMs: 30_000, topicData }, 9);
        return responses[0].partitionResponses.every(({ errorCode }: Loose) => errorCode === 0);
      };
      await spread(200, 20, async (client, at) => assert.ok(!await produce(client, at)));
      await wire.createTopic("late", {}, PARTITIONS);
      await spread(200, 20, (client, at) => until(() => produce(client, at), "the retry"));
      assert.equal((await wire.fetch("late", 0)).highWatermark, 200);
    });
    await t.step(
      "200 concurrent OffsetCommits of 100 offsets with 4 KiB of metadata each succeed",
      () => spread(200, 200, (client) => commit(client, "annotated", PARTITIONS, "x".repeat(4096))),
    );
    await t.step("StreamsGroupHeartbeat accepts 1,000 subtopologies with five stores each", async () => {
      const topology = topologyOf(...times(1000, (at) => ({
        sourceTopics: [`source-${at}`],
        stateChangelogTopics: times(5, (store) => internalTopic(`generated-${at}-${store}-changelog`)),
      })));
      const join = { ...JOINING_THREAD, groupId: "generated", processId: "p", topology };
      await accepted(async () => (await admin.call("StreamsGroupHeartbeat", join, 0)).errorCode);
    });
    await t.step("ConsumerGroupHeartbeat accepts a regex that lists 250 topics", async () => {
      const subscribedTopicRegex = times(250, () => crypto.randomUUID()).join("|");
      const join = {
        groupId: "pattern",
        memberId: "m",
        rebalanceTimeoutMs: 60_000,
        subscribedTopicRegex,
        topicPartitions: [],
      };
      await accepted(async () => (await admin.call("ConsumerGroupHeartbeat", join)).errorCode);
    });
    await t.step("ShareFetch delivers a batch of 50,000 records", async () => {
      await wire.createTopic("jobs");
      await until(async () => (await wire.fetch("jobs", 0)).errorCode === 0, "the leader");
      await wire.append("jobs", batchOf(times(50_000, () => "")));
      await new Queue(() => admin.raw, "jobs").begin();
      const member = new Sharer(admin.raw, await idOf("jobs"));
      let next = 0;
      await until(async () => {
        for (const { firstOffset, lastOffset } of (await member.fetch({ maxWaitMs: 500 })).acquiredRecords) {
          assert.equal(firstOffset, next);
          assert.equal(await member.acknowledge([firstOffset, lastOffset, "accept"]), 0);
          next = lastOffset + 1;
        }
        return next === 50_000;
      }, "all records");
    });
    await t.step("nine full share groups have a session for each member", async () => {
      const topicId = await idOf("jobs");
      await spread(1800, 1800, async ({ raw }, at) => {
        const queue = new Queue(() => raw, "jobs", `queue-${at % 9}`);
        await accepted(() => queue.heartbeat(`m${at}`));
        const member = new Sharer(raw, topicId, `m${at}`, queue.groupId);
        await until(async () => (await member.fetch()).errorCode === 0, "the session");
      });
    });
    await t.step("InitProducerId accepts 150,400 transactional IDs", async () => {
      const init = (client: LooseClient, at: number): Promise<Loose> =>
        client.call(
          "InitProducerId",
          { transactionalId: `sink-${at % 32}-${at >> 5}`, transactionTimeoutMs: 60_000 },
          4,
        );
      await spread(150_400, 200, (client, at) => accepted(async () => (await init(client, at)).errorCode));
      assert.equal((await init(admin, 0)).producerEpoch, 1);
      assert.equal((await admin.call("ListTransactions", {})).transactionStates.length, 150_400);
    });
    await t.step("thousands of groups commit 100 offsets each, and DeleteGroups succeeds", async () => {
      const jobs = isFullSize ? 20_000 : 3000;
      await spread(jobs, 20, (client, at) => commit(client, `job-${at}`, PARTITIONS));
      await spread(jobs - 2500, 20, async (client, at) => {
        assert.equal((await client.call("DeleteGroups", { groupsNames: [`job-${at}`] })).results[0].errorCode, 0);
      });
    });
    await t.step("tens of thousands of groups commit one offset each", async () => {
      await spread(isFullSize ? 200_000 : 40_000, 200, (client, at) => commit(client, `test-${at}`, 1));
    });
    await t.step("OffsetFetch returns 30,000 groups in one response", async () => {
      await admin.grant({ principal: "User:app", type: "group", name: "*", operation: "Describe" });
      using monitor = await LooseClient.connect(saslPort, "app");
      const groups = times(30_000, (at) => ({ groupId: `test-${at}`, topics: null }));
      assert.equal((await monitor.call("OffsetFetch", { groups }, 8)).groups.length, groups.length);
    });
    await t.step("tens of thousands of ACLs and client quotas are accepted", async () => {
      for (let team = 0; team < (isFullSize ? 10 : 5); team++) {
        const userOf = (at: number) => `CN=service-${at % 1000},OU=team-${team},O=Example`;
        await admin.grant(
          ...times(10_000, (at) => ({ principal: `User:${userOf(at)}`, name: `team-${team}.events-${at}` })),
        );
        const entries = times(10_000, (at) => ({
          entity: [
            { entityType: "user", entityName: userOf(at) },
            { entityType: "client-id", entityName: `task-${at}` },
          ],
          ops: [{ key: "producer_byte_rate", value: 1e6 }],
        }));
        assert.equal((await admin.call("AlterClientQuotas", { entries })).entries[0].errorCode, 0);
      }
    });
    await t.step(
      "500 members can still join a new group after the previous steps",
      () =>
        spread(500, 20, (client, at) => {
          const member = { memberId: `m${at}`, subscribedTopicNames: ["wide"], topicPartitions: [] };
          const join = { groupId: "live", rebalanceTimeoutMs: 60_000, ...member };
          return accepted(async () => (await client.call("ConsumerGroupHeartbeat", join)).errorCode);
        }),
    );
  },
);
