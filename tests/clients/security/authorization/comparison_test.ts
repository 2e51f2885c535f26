/**
 * Sends every request of `cases.ts` with every set of `rights.ts` to Apache Kafka and to kaas, in the oldest and the
 * newest version that both have (in `test:release`, in each). The table in docs/reference/authorization.md is made of
 * Kafka's answers; `KAAS_TEST_WRITE=docs` rewrites it.
 */

import assert from "node:assert/strict";
import { errorName } from "../../../../lib/base/errors.ts";
import { type Loose, LooseClient, plainUsers, servedApis } from "../../../support/clients/loose_client.ts";
import { isFullSize, sized } from "../../../support/full_size.ts";
import { forGroupTypes } from "../../../support/groups/group_requests.ts";
import {
  brokerIsKaas,
  brokersAreOwned,
  lacksKafka,
  startBroker,
  until,
} from "../../../support/processes/broker_process.ts";
import { freePort } from "../../../support/processes/ports.ts";
import { type Case, cases, DOOMED, DOOMED_ID, streamsMember, TOPIC_ID } from "./cases.ts";
import { acls, leastOf, rightSets, users } from "./rights.ts";

const DOCUMENT = new URL("../../../../docs/reference/authorization.md", import.meta.url);
/** Names that a response must not reveal without the right. */
const secrets = ["topic", DOOMED, "group", "group-live", "txn-open", "owner"];

/** A broker with the users and resources that the cases need. */
class Side {
  readonly #ids: Record<string, string> = {};
  readonly clients: LooseClient[] = [];

  private constructor(readonly admin: LooseClient, readonly port: number) {}

  static async start(cleanup: AsyncDisposableStack, apacheKafka: boolean): Promise<Side> {
    const port = freePort();
    const secured = freePort();
    const controller = freePort();
    const listeners = `PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${secured}`;
    const settings = {
      ...plainUsers(...users),
      "delegation.token.secret.key": "secret",
      "connection.failed.authentication.delay.ms": "0",
      ...forGroupTypes("session.timeout.ms", "600000"),
      ...forGroupTypes("max.session.timeout.ms", "600000"),
      ...apacheKafka && {
        "listeners": `${listeners},CONTROLLER://127.0.0.1:${controller}`,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "controller.quorum.voters": `1@127.0.0.1:${controller}`,
        ...forGroupTypes("assignor.offload.enable", "false"),
        "group.streams.topology.description.plugin.class":
          "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin",
        "share.coordinator.state.topic.num.partitions": "1",
        "offsets.topic.num.partitions": "1",
        "transaction.state.log.num.partitions": "1",
      },
    };
    const flags = ["--node-id=1", `--listen=SASL_PLAINTEXT=127.0.0.1:${secured}`];
    const environment = { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
    cleanup.adopt(await startBroker({ apacheKafka, port, settings, flags, environment }), (broker) => broker.stop());
    const side = new Side(cleanup.use(await LooseClient.connect(port)), secured);
    await side.admin.grant(...acls);
    await side.#createResources();
    for (const user of users) side.clients.push(cleanup.use(await LooseClient.connect(secured, user)));
    await side.clients.at(-1)!.call("CreateDelegationToken", {
      ownerPrincipalType: "User",
      ownerPrincipalName: "owner",
    });
    return side;
  }

  /** Returns each user's answer. */
  async answers({ api, fields }: Case, version: number): Promise<string[][]> {
    // These two only work before authentication.
    if (api.startsWith("Sasl")) return users.map(() => []);
    const ask = async (client: LooseClient) => {
      client.ids = this.#ids;
      const facts = factsOf(await client.call(api, fields, version)).sort();
      if (api === "DeleteTopics" && facts.includes("responses.errorCode=0")) await this.#createTopic(DOOMED, DOOMED_ID);
      return facts;
    };
    // Kafka lets concurrent requests for one transactional id displace each other.
    const isExclusive = api === "DeleteTopics" || "transactionalId" in fields;
    return await (isExclusive ? Array.fromAsync(this.clients, ask) : Promise.all(this.clients.map(ask)));
  }

  /** Returns the answer to a client that has not authenticated. */
  async answerToStranger({ api, fields }: Case, version: number): Promise<string[]> {
    using client = await LooseClient.connect(this.port);
    client.ids = this.#ids;
    return await client.call(api, fields, version).then(factsOf, (error) => [error.message]);
  }

  async #createResources(): Promise<void> {
    await this.#createTopic("topic", TOPIC_ID);
    await this.#createTopic(DOOMED, DOOMED_ID);
    for (const keyType of [0, 1]) await this.#succeed("FindCoordinator", { keyType, key: "any" }, 3);
    await this.#succeed("OffsetCommit", { groupId: "group", topics: [{ name: "topic", partitions: [{}] }] }, 8);
    const joining = {
      memberId: "m",
      rebalanceTimeoutMs: 600_000,
      subscribedTopicNames: ["topic"],
      topicPartitions: [],
    };
    await this.#succeed("ConsumerGroupHeartbeat", { groupId: "group-live", ...joining }, 1);
    await this.#succeed("StreamsGroupHeartbeat", { groupId: "group-streams", ...streamsMember }, 0);
    await until(async () => {
      const { assignment } = await this.#succeed("ShareGroupHeartbeat", { groupId: "group-share", ...joining }, 1);
      return assignment.topicPartitions.length > 0;
    }, "the assignment of the share group");
    const transaction = { transactionalId: "txn-open", transactionTimeoutMs: 600_000 };
    const producer = await this.#succeed("InitProducerId", transaction, 4);
    const topics = [{ name: "topic", partitions: [0] }];
    await this.#succeed("AddPartitionsToTxn", { transactions: [{ ...transaction, ...producer, topics }] }, 4);
  }

  async #createTopic(name: string, label: string): Promise<void> {
    const created = await this.#succeed(
      "CreateTopics",
      { topics: [{ name, numPartitions: 1, replicationFactor: 1 }] },
      7,
    );
    const topicId = this.#ids[label] = created.topics[0].topicId;
    await this.#succeed("Fetch", { topics: [{ topicId, partitions: [{}] }] }, 13);
  }

  async #succeed(api: string, fields: object, version: number): Promise<Loose> {
    let reply: Loose;
    const succeeds = async () => errorsIn(factsOf(reply = await this.admin.call(api, fields, version))).length === 0;
    await until(succeeds, `${api} to succeed`);
    return reply;
  }
}

/** Returns the error codes, authorized operations and revealed names of a response, each with its path. */
function factsOf(value: unknown, path = ""): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => factsOf(item, path));
  if (typeof value === "object" && value !== null && !(value instanceof Uint8Array)) {
    return Object.entries(value).flatMap(([key, part]) => factsOf(part, path === "" ? key : `${path}.${key}`));
  }
  return /(errorCode|authorizedOperations)$/i.test(path) || secrets.includes(value as string)
    ? [`${path}=${value}`]
    : [];
}

function errorsIn(facts: readonly string[]): number[] {
  return [...new Set(facts.map((fact) => Number(/errorCode=(.*)/i.exec(fact)?.[1] ?? 0)))].filter(Boolean);
}

/** A set of rights is sufficient if it gets the same answer as all rights. */
function rowOf({ api, when }: Case, answers: readonly string[][]): string {
  const outcomes = answers.map((facts) => facts.filter((fact) => !/operations=/i.test(fact)).join());
  const needed = leastOf(rightSets.filter((_, index) => outcomes[index] === outcomes.at(-1)));
  const errors = errorsIn(answers.flat()).filter((code) => errorName(code).endsWith("AUTHORIZATION_FAILED")).sort();
  return `| ${api}${when ? `, ${when}` : ""} | ${needed} | ${
    errors.join(", ") || (needed === "none" ? "" : "left out")
  } |\n`;
}

function versionsOf({ api, versions: [first, last] = [0, Infinity] }: Case, apiKeys: Loose[]): number[] {
  const ours = servedApis.get(api)!.request;
  // Kafka serves the telemetry APIs even if it does not list them.
  const theirs = apiKeys.find(({ apiKey }) => apiKey === ours.apiKey) ?? ours;
  const common = Array.from({ length: Math.min(last, ours.maxVersion, theirs.maxVersion) + 1 }, (_, version) => version)
    .slice(Math.max(first, ours.minVersion, theirs.minVersion));
  return isFullSize ? common : [...new Set([common[0], common.at(-1)!])];
}

Deno.test("Every client API has a test case in the ACL comparison with Apache Kafka", () => {
  // Kafka lacks the APIs from key 900 on. The tests of their features cover them.
  const apis = [...servedApis].filter(([, { betweenBrokers, request }]) => !betweenBrokers && request.apiKey < 900);
  assert.deepEqual(new Set(cases.map(({ api }) => api)), new Set(apis.map(([api]) => api)));
});

const ignore = !brokersAreOwned || !brokerIsKaas || lacksKafka("the comparison of rights");

Deno.test(sized("Every API requires the same ACLs as in Apache Kafka, and as documented"), { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const sides = [await Side.start(cleanup, true), await Side.start(cleanup, false)];
  const { apiKeys } = await sides[0].admin.call("ApiVersions", {}, 0);
  const differences: string[] = [];
  const rows = new Map<Case, string>();
  for (const one of cases) {
    for (const version of versionsOf(one, apiKeys)) {
      const [kafka, kaas] = await Promise.all(
        sides.map(async (side) => [...await side.answers(one, version), await side.answerToStranger(one, version)]),
      );
      rows.set(one, rowOf(one, kafka.slice(0, -1)));
      const at = kafka.findIndex((facts, index) => facts.join() !== kaas[index].join());
      const request = `${one.api} v${version} ${one.when ?? ""} with [${rightSets[at] ?? "no authentication"}]`;
      if (at >= 0) differences.push(`${request}\n  Kafka: ${kafka[at]}\n  kaas:  ${kaas[at]}`);
    }
  }
  const before = await Deno.readTextFile(DOCUMENT);
  const after = before.replace(/(?<=\| API \| Permissions .*\n.*\n)(\|.*\n)*/, [...rows.values()].join(""));
  if (Deno.env.get("KAAS_TEST_WRITE") === "docs") await Deno.writeTextFile(DOCUMENT, after);
  assert.ok(differences.length === 0, differences.join("\n"));
  assert.ok(after.includes(rows.get(cases[0])!), "the document has no table");
  assert.equal(await Deno.readTextFile(DOCUMENT), after);
});
