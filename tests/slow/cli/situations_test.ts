/**
 * Something happens between a preview and its confirmation. Each change of the console has a row, with its command if
 * that asks a question. What was confirmed runs once, or else nothing changes and the refusal says why.
 */

import assert from "node:assert/strict";
import { connect, createServer } from "node:net";
import { operations } from "../../../lib/admin/console/server/thread.ts";
import { orders, startServed } from "../../clients/console/served.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import {
  aclFor,
  all,
  assertFate,
  confirms,
  creation,
  password,
  prepared,
  previewed,
  quota,
  retention,
  ROWS,
  RUNS,
  seenByClients,
  send,
  shift,
  write,
} from "./situation_rows.ts";
import { meanwhile, meanwhileSync, openTransaction } from "./somebody_else.ts";

const WRITING = /a producer is writing/;

/** What somebody else does meanwhile to the topic, group, snapshot or user of a name, and what the refusal must say. */
const SITUATIONS = {
  recreated: (t) => [[["deleteTopic", { topic: t }], creation(t), ...Array(4).fill(write(t))], /has been replaced/],
  undeleted: (t, topicId) => [
    [["deleteTopic", { topic: t }], ["undeleteTopic", { topic: t, topicId, newName: t }]],
    /has been replaced/,
  ],
  restored: (t) => [[["restoreTopic", { snapshot: t, topic: t }]], /has been replaced/],
  deleted: (t) => [[["deleteTopic", { topic: t }]], /no longer exists|no (such )?topic|does not exist/],
  created: (t) => [[creation(`${t}-new`)], /exists/],
  grown: (t) => [[["addPartitions", { topic: t, partitions: 3 }]], /partitions of \w+ was 2, and is 3 now/],
  written: (t) => [Array(8).fill(write(t)), /estimate of what goes has grown from \d+ to \d+/],
  produced: (t) => [[write(t)], WRITING],
  set: (t) => [[["alterSetting", retention(t, "-1")]], /retention.ms of topic \w+ was 604800000, and is -1 now/],
  committed: (t) => [[["resetOffsets", shift(t, -1)]], /offset of group \w+ in \w+\/0 was 2, and is 1 now/],
  retaken: (t) => [
    [["deleteSnapshot", { snapshot: t }], ["createSnapshot", { name: t, topics: [t] }]],
    /snapshot.* has been replaced/,
  ],
  limited: (t) => [[["alterQuota", quota(t, "5")]], /producer_byte_rate of user \w+ was not set, and is 5 now/],
  userDeleted: (t) => [[["deleteUser", { user: t }]], /there is no user/],
  aclRemoved: (t) => [[["deleteAcl", aclFor(t)]], /no ACL matches/],
  rebalanced: () => [[["rebalance", { by: "load", release: false }]], /policy was count, and is load now/],
};

const OTHER_EFFECTS = /nothing was changed.*would have other effects now/;
const GROWN = /nothing was changed.*estimate of what goes has grown/;

/** Situations that stop only some of the changes which they touch, and the fate of each of those changes. */
const MIXED_SITUATIONS = {
  compacted: [(t) => [["alterSetting", { ...retention(t, "compact"), setting: "cleanup.policy" }]], {
    addPartitions: OTHER_EFFECTS,
    deleteRecords: /cleanup.policy lacks delete.*nothing was deleted/,
    eraseRecords: RUNS,
    alterSetting: OTHER_EFFECTS,
    produce: /key/,
    restoreTopic: RUNS,
  }],
  trimmed: [(t) => [["deleteRecords", { cuts: [{ topic: t, partition: 0, offset: 2 }] }]], {
    deleteRecords: RUNS,
    eraseRecords: OTHER_EFFECTS,
    alterSetting: RUNS,
    resetOffsets: OTHER_EFFECTS,
    undeleteTopic: RUNS,
    cloneTopic: RUNS,
    restoreTopic: RUNS,
  }],
  "a transaction opened": [(t) => [["openTransaction", t]], {
    deleteTopic: RUNS,
    deleteRecords: RUNS,
    eraseRecords: RUNS,
    resetOffsets: RUNS,
    undeleteTopic: WRITING,
    createSnapshot: RUNS,
    restoreTopic: WRITING,
  }],
  "a transaction aborted": [(t) => [["openTransaction", t], ["abortTransaction", { transactionalId: t }]], {
    deleteRecords: RUNS,
    // Its record and its marker count in this estimate.
    alterSetting: GROWN,
    restoreTopic: WRITING,
    abortTransaction: /nothing to abort/,
  }],
};

/** Passes everything on, but closes the connection in place of the first answer. */
async function losingRelay(url) {
  let hasLost = false;
  const server = createServer((browser) => {
    const console = connect(Number(new URL(url).port), "127.0.0.1");
    browser.on("error", () => {}).on("close", () => console.destroy()).pipe(console);
    console.on("error", () => {}).on("data", (bytes) => {
      if (hasLost) browser.write(bytes);
      else browser.destroy();
      hasLost = true;
    });
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const call = (name, body, headers) =>
    fetch(`http://127.0.0.1:${server.address().port}/api/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json", "connection": "close", ...headers },
      body: JSON.stringify(body),
    }).then(async (response) => ({ body: await response.json() }));
  return { call, [Symbol.dispose]: () => server.close() };
}

Deno.test("Each change of the console has a row, and each situation meets one", () => {
  const changes = [...operations].filter(([, operation]) => "plan" in operation).map(([name]) => name);
  assert.deepEqual(new Set(Object.keys(ROWS)), new Set(changes));
  assert.deepEqual(new Set(Object.values(ROWS).flatMap(({ meets }) => meets)), new Set(Object.keys(SITUATIONS)));
});

Deno.test("What a person has confirmed is what runs, and it runs once", async (t) => {
  using store = temporaryFolder();
  await using site = await startServed({
    flags: ["--node-id", "0"],
    settings: {
      "backup.url": store.url,
      "backup.interval.ms": "0",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS;User:root",
    },
  });
  for (const [operation, { command, meets, input, foresees }] of Object.entries(ROWS)) {
    if (foresees) {
      await t.step(`${operation} is refused in its preview`, async () => {
        assert.match((await site.call(`${operation}/preview`, input())).body.error, foresees);
      });
      continue;
    }
    for (const situation of meets) {
      await t.step(`${operation}, ${situation} meanwhile`, async () => {
        const name = await prepared(site);
        const [{ topicId }] = JSON.parse(await site.admin(`topics describe ${name} --json`));
        const [calls, says] = SITUATIONS[situation](name, topicId);
        const confirmation = await previewed(site, operation, name);
        let before;
        if (command === undefined) await meanwhile(site, calls);
        else {
          const line = `${command(name)} --bootstrap ${site.bootstrap} --timeout 60`;
          const { code, err } = await run(line.split(" "), { confirm: () => !meanwhileSync(site, calls) });
          assert.match(err, says);
          assert.equal(code, 1);
          if (situation !== "deleted") assert.notDeepEqual((before = await seenByClients(site, name)).records, [""]);
        }
        before ??= await seenByClients(site, name);
        assert.match((await send(site, operation, confirmation)).error, says);
        assert.deepEqual(await seenByClients(site, name), before);
      });
    }

    await t.step(`${operation}, sent again after a lost answer`, async () => {
      const name = await prepared(site);
      const confirmation = await previewed(site, operation, name);
      using relay = await losingRelay(site.url);
      await assert.rejects(send(relay, operation, confirmation));
      const outcome = await send(relay, operation, confirmation);
      const after = await seenByClients(site, name);
      assert.deepEqual(await send(relay, operation, confirmation), outcome);
      // With no former broker, and no hanging transaction, these have nothing to do.
      const fails = ["forgetBroker", "abortHanging"].includes(operation);
      assert.equal(outcome.error !== undefined, fails, outcome.error);
      // Retention works in the background.
      if (operation !== "alterSetting") assert.deepEqual(await seenByClients(site, name), after);
      if (operation === "resetOffsets") assert.deepEqual(after.offsets.slice(0, 1), ["1"]);
      if (operation === "produce") assert.equal(after.records.filter(Boolean).length, 4);
    });
  }

  for (const [situation, [callsFor, fates]] of Object.entries(MIXED_SITUATIONS)) {
    for (const [operation, fate] of Object.entries(fates)) {
      await t.step(`${operation}, ${situation} meanwhile`, async () => {
        const name = await prepared(site);
        const confirmation = await previewed(site, operation, name);
        await meanwhile(site, callsFor(name));
        const before = await confirms(site, { operation, name, confirmation }, fate);

        const { command } = ROWS[operation];
        if (command === undefined) return;
        const twin = await prepared(site);
        const line = `${command(twin)} --bootstrap ${site.bootstrap} --timeout 60`;
        const { code, err } = await run(line.split(" "), { confirm: () => !meanwhileSync(site, callsFor(twin)) });
        assertFate(operation, fate, code === 0 ? "" : err, before, await seenByClients(site, twin));
      });
    }
  }

  await t.step("a preview has the refusals and the warnings that can be foreseen", async () => {
    const name = await prepared(site);
    const preview = async (operation, input) => (await site.call(`${operation}/preview`, input)).body;
    assert.match((await preview(...creation(name))).error, /already exists/);
    assert.match((await preview("createSnapshot", { name, topics: null })).error, /already exists/);
    assert.match((await preview("createSnapshot", { name: null, topics: ["typo"] })).error, /no topic typo/);
    assert.match((await preview("forgetBroker", { nodeId: 0 })).error, /broker 0 is running/);
    assert.match((await preview("deleteGroup", { group: "typo" })).error, /no such group/);
    const member = startCommand(site.bootstrap, `consume ${name} --group ${name} --follow`);
    await until(async () => /with 1 member/.test((await preview("deleteGroup", { group: name })).error), "the member");
    member.interrupt();
    await member.ended;
    const effects = async (...change) => (await preview(...change)).effects.join("\n");
    assert.match(await effects("createAcls", { acls: [aclFor("typo")] }), /No topic .* is named typo/);
    assert.doesNotMatch(await effects("createAcls", { acls: [aclFor(name)] }), /No topic/);
    assert.match(await effects("setPassword", password("root", true)), /root is in super.users/);
    assert.equal(await effects("setPassword", password("other", true)), "");
  });

  await t.step("Erase matches says what it covers, and keeps to that behind an open transaction", async () => {
    const name = await prepared(site);
    await openTransaction(site.port, name);
    await site.write(
      name,
      orders(0, 6).map((one, at) => ({ ...one, partition: 1, timestamp: Date.now() + 1000 * at })),
    );
    const [{ timestamp }] = JSON.parse(
      `[${await startCommand(
        site.bootstrap,
        `consume ${name}:1 --json --uncommitted --from 5 --count 1`,
      ).output()}]`,
    );
    for (const [from, at] of [["offset", 5], ["time", timestamp]]) {
      const search = { filter: "order", filterIn: "key", from, at };
      const { body: { effects } } = await site.call("eraseRecords/preview", { targets: [all(name)], search });
      assert.match(
        effects.join("\n"),
        /^Filter: the key contains "order"\nPartitions: 0-1\nRange: from .*\nThis erases 2 records. No snap.*\n\w+\/1: 2 records \(offset 5-6\)$/,
      );
    }
  });
});
