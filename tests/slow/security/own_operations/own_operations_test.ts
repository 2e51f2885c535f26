/**
 * Tries each row of `rows.ts` with each one of its rights missing, and then with exactly its rights. No answer may name
 * the topic `secret.topic` or the group `secret-group`, which the user may never describe.
 */

import assert from "node:assert/strict";
import { operations } from "../../../../lib/admin/console/server/thread.ts";
import { ErrorCode, errorName } from "../../../../lib/base/errors.ts";
import { operations as table } from "../../../../lib/operations/table.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { type Acl, aclText } from "../../../../lib/security/authorization/acl.ts";
import { startServed } from "../../../clients/console/served.ts";
import { batchOf, WireClient } from "../../../support/brokers/wire_broker.ts";
import { aclOf, type Loose, LooseClient, plainUsers, servedApis } from "../../../support/clients/loose_client.ts";
import { asItIs, operate, tryOperation } from "../../../support/clients/operations.ts";
import { commitOffset, succeeds, transactionalAt } from "../../../support/clients/wire_transactions.ts";
import { Queue } from "../../../support/groups/share_client.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { freePort } from "../../../support/processes/ports.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { API_ROWS, BETWEEN_BROKERS, CONSOLE_ROWS, type Row } from "./rows.ts";

const DENIAL = /needs the permission/i;
const SECRET = /secret\.topic|secret-group/;

interface Answer {
  readonly error: string | null;
  /** All of the answer, as JSON. */
  readonly text: string;
}

Deno.test("Each of kaas's own APIs and operations, and each of the console, has a row", () => {
  const own = servedApis.keys().filter((name) =>
    servedApis.get(name)!.request.apiKey >= 900 && !["Operation", "EarlierHealth"].includes(name)
  );
  assert.deepEqual(new Set(own), new Set(BETWEEN_BROKERS));
  assert.deepEqual(new Set(Object.keys(table)), new Set(Object.keys(API_ROWS)));
  assert.deepEqual(new Set(operations.keys()), new Set(Object.keys(CONSOLE_ROWS)));
});

/** Creates what the rows refer to. */
async function populate(root: LooseClient): Promise<void> {
  const wire = new WireClient(root.raw);
  const deleted = Array.from({ length: 9 }, (_, index) => `gone-${index + 1}`);
  for (const topic of ["orders", "secret.topic", ...deleted]) {
    await wire.createTopic(topic);
    await wire.append(topic, batchOf(["a", "b"]));
  }
  for (const topic of deleted) await wire.deleteTopic(topic);
  for (const group of ["billing", "audit"]) await commitOffset(wire, group, "orders", 1);
  await commitOffset(wire, "billing", "secret.topic", 1);
  const queue = new Queue(() => root.raw, "orders", "secret-group");
  await queue.begin();
  await succeeds(() => queue.heartbeat("member"));
  await transactionalAt(wire, "payer");
  const body = JSON.stringify({ schema: '"string"' });
  for (const subject of ["orders-value", "secret.topic-value"]) {
    const request = { method: "POST", path: `/subjects/${subject}/versions`, body };
    await until(async () => (await operate(root.raw, "CallRegistry", request)).status === 200, "the registry");
  }
}

Deno.test("kaas's own APIs and the console need the rights for what they read and write", async (t) => {
  using store = temporaryFolder();
  const saslPort = freePort();
  await using broker = await startServed({
    flags: ["--listen", `SASL_PLAINTEXT=127.0.0.1:${saslPort}`, "--node-id", "0"],
    settings: {
      ...plainUsers("alice"),
      "backup.url": store.url,
      "backup.interval.ms": "0",
      "group.share.session.timeout.ms": "3600000",
      "group.share.max.session.timeout.ms": "3600000",
    },
  });
  using root = await LooseClient.connect(broker.port);
  using alice = await LooseClient.connect(saslPort, "alice");
  await populate(root);
  const { body: token } = await broker.call("login", {}, { authorization: `Basic ${btoa("alice:secret")}` });

  async function withIds(input: Loose): Promise<Loose> {
    const deleted = await operate(root.raw, "ListDeletedTopics");
    const topicId = deleted.find((one: Loose) => one.name === input.topic)?.topicId ?? ZERO_UUID;
    return input.topicId === "deletedId" ? { ...input, topicId } : input;
  }

  async function callApi(name: string, input: Loose): Promise<Answer> {
    const confirmed = input.replaces ? await asItIs(root.raw, input.newName) : {};
    const reply = await tryOperation(alice.raw, name, await withIds(input), confirmed);
    const error = reply.errorCode ? `${errorName(reply.errorCode)}: ${reply.errorMessage}` : null;
    return { error, text: JSON.stringify(reply) };
  }

  async function callConsole(name: string, input: Loose): Promise<Answer> {
    const filled = await withIds(input);
    const text = await (await broker.post(name, filled, { "kaas-token": token })).text();
    return { error: /\{"error":.*/.exec(text)?.[0] ?? null, text };
  }

  async function grantOnly(rights: readonly Acl[]): Promise<void> {
    await root.revoke({ principal: "User:alice" });
    if (rights.length > 0) await root.grant(...rights);
  }

  async function check(row: Row, call: (input: object) => Promise<Answer>): Promise<void> {
    const { input = {}, reads = [], writes = [], given = [], shows, fails } = row;
    const rights = [...reads, ...writes];
    const ask = async () => {
      const answer = await call(input);
      assert.doesNotMatch(row.listsAllPartitions ? answer.error ?? "" : answer.text, SECRET);
      return answer;
    };
    // A listing goes first, so that a measurement that has yet to be made is not taken for a hidden one.
    await grantOnly([...given, ...rights]);
    if (shows) await until(async () => shows.test((await ask()).text), `${shows} in the answer`);
    for (const missing of rights) {
      await grantOnly([...given, ...rights.filter((right) => right !== missing)]);
      const { error, text } = await ask();
      const label = `${JSON.stringify(input)} without ${aclText(missing)}: ${text}`;
      if (shows) assert.doesNotMatch(text, shows, label);
      else assert.match(error ?? "", row.hides ?? DENIAL, label);
    }
    await grantOnly([...given, ...rights]);
    const { error } = await ask();
    assert.doesNotMatch(error ?? "", DENIAL);
    assert.match(error ?? "", fails ?? /^$/, `${JSON.stringify(input)}: ${error}`);
  }

  for (const [name, rows] of Object.entries(API_ROWS)) {
    await t.step(name, async () => {
      for (const row of rows) await check(row, (input) => callApi(name, input));
    });
  }
  for (const api of BETWEEN_BROKERS) {
    await t.step(`${api} is only for brokers`, async () => {
      const everything = (["topic", "group"] as const).map((type) => aclOf({ type, name: "*", operation: "All" }));
      await grantOnly([...everything, aclOf({ type: "cluster", operation: "All" })]);
      const reply = await alice.call(api, { positions: [{ topic: "orders" }] });
      if (api === "DescribeLag") assert.deepEqual(reply.results, []);
      else assert.equal(reply.errorCode, ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
    });
  }
  for (const [name, rows] of Object.entries(CONSOLE_ROWS)) {
    await t.step(`console: ${name}`, async () => {
      for (const row of rows) await check(row, (input) => callConsole(name, input));
    });
  }
});
