/**
 * Something happens between a preview and its confirmation. Each change of the console has a row here, with its command
 * if that asks a question. What was confirmed runs once, or else nothing changes and the refusal says why.
 */

import assert from "node:assert/strict";
import { connect, createServer } from "node:net";
import { operations } from "../../../lib/admin/console/server/thread.ts";
import { orders, startServed } from "../../clients/console/served.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { aclOf } from "../../support/clients/loose_client.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const all = (topic) => ({ topic, partition: null });
const write = (topic) => ["produce", { topic, partition: 0, key: null, value: "order-1", headers: [] }];
const creation = (topic) => ["createTopic", { topic, partitions: 2, settings: {} }];
const retention = (name, value) => ({ kind: "topic", name, setting: "retention.ms", value });
const shift = (name, by) => ({ group: name, partitions: [all(name)], to: { kind: "shift", by } });
const quota = (user, value) => ({ holder: { user }, quota: "producer_byte_rate", value });
const aclFor = (name) => aclOf({ principal: "User:bob", type: "topic", name, operation: "Read" });
const password = (user, isNew) => ({ user, password: "p", isNew });

/** What somebody else does meanwhile to the topic, group, snapshot or user of a name, and what the refusal must say. */
const SITUATIONS = {
  recreated: (t) => [[["deleteTopic", { topic: t }], creation(t), ...Array(4).fill(write(t))], /has been replaced/],
  undeleted: (t, topicId) => [
    [["deleteTopic", { topic: t }], ["undeleteTopic", { topic: t, topicId, newName: t }]],
    /has been replaced/,
  ],
  restored: (t) => [[["restoreTopic", { snapshot: t, topic: t }]], /has been replaced/],
  deleted: (t) => [[["deleteTopic", { topic: t }]], /no longer exists|no topic|does not exist/],
  created: (t) => [[creation(`${t}-new`)], /exists/],
  grown: (t) => [[["addPartitions", { topic: t, partitions: 3 }]], /partitions of \w+ was 2, and is 3 now/],
  written: (t) => [Array(8).fill(write(t)), /estimate of what goes has grown from \d+ to \d+/],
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
const OF_TOPICS = ["recreated", "undeleted", "restored", "deleted", "grown"];

async function deletedTopic(site, topic) {
  await site.admin(`topics clone ${topic} ${topic}-gone`);
  await site.admin(`topics delete ${topic}-gone --yes`);
  const { topicId } = (await site.call("deletedTopics")).body.find(({ name }) => name === `${topic}-gone`);
  return { topic: `${topic}-gone`, topicId };
}

async function openTransaction(site, name) {
  using client = await RawClient.connect(site.port);
  const producer = await transactionalAt(new WireClient(client), name);
  await succeeds(() => producer.produce(name, 1, ["open"]));
}

/** `input` also prepares what only this change needs. `meets` has the situations that can touch the change. */
const ROWS = {
  createTopic: { input: (t) => creation(`${t}-new`)[1], meets: ["created"] },
  addPartitions: { input: (topic) => ({ topic, partitions: 5 }), meets: OF_TOPICS },
  deleteTopic: { input: (topic) => ({ topic }), command: (t) => `topics delete ${t}`, meets: OF_TOPICS },
  deleteRecords: {
    input: (t) => ({ cuts: [{ ...all(t), offset: -1 }] }),
    command: (t) => `delete-records --topic ${t}:0 --before-offset 2`,
    meets: OF_TOPICS,
  },
  eraseRecords: {
    input: (t) => ({ targets: [all(t)], search: { filter: "order-1", filterIn: "key" } }),
    command: (t) => `erase ${t} --filter offset==1`,
    meets: OF_TOPICS,
  },
  alterSetting: {
    input: (t) => retention(t, "7"),
    command: (t) => `topics alter ${t} --config retention.ms=7`,
    meets: [...OF_TOPICS, "written", "set"],
  },
  produce: { input: (t) => write(t)[1], meets: OF_TOPICS },
  resetOffsets: { input: (t) => shift(t, -1), meets: ["recreated", "deleted", "grown", "committed"] },
  deleteGroup: { input: (group) => ({ group }), meets: ["committed"] },
  undeleteTopic: {
    input: async (t, site) => ({ ...await deletedTopic(site, t), newName: t, replaces: true }),
    meets: [...OF_TOPICS, "written"],
  },
  purgeTopic: { input: (t, site) => deletedTopic(site, t), meets: [] },
  createSnapshot: { input: (t) => ({ name: null, topics: [t] }), meets: [] },
  deleteSnapshot: { input: (snapshot) => ({ snapshot }), command: (t) => `snapshots delete ${t}`, meets: ["retaken"] },
  cloneTopic: { input: (t) => ({ snapshot: t, topic: t, newName: `${t}-new` }), meets: ["created", "retaken"] },
  restoreTopic: { input: (t) => ({ snapshot: t, topic: t }), meets: [...OF_TOPICS, "written", "retaken"] },
  restoreBackedUpTopic: {
    input: (t, site) => site.admin("backup run").then(() => ({ backup: null, topic: t, newName: t })),
    meets: ["recreated", "grown"],
  },
  runBackup: { input: () => ({}), meets: [] },
  verifyBackup: { input: () => ({ backup: null }), meets: [] },
  abortTransaction: { input: (t, site) => openTransaction(site, t).then(() => ({ transactionalId: t })), meets: [] },
  abortHanging: { input: (topic) => ({ topic, partition: 0, startOffset: 0 }), meets: ["recreated"] },
  setPassword: {
    input: (t, site) => site.call("setPassword", password(t, true)).then(() => password(t, false)),
    meets: ["userDeleted"],
  },
  deleteUser: {
    input: (user, site) => site.call("setPassword", password(user, true)).then(() => ({ user })),
    meets: ["userDeleted"],
  },
  alterQuota: { input: (t) => quota(t, "1MiB"), meets: ["limited"] },
  createAcls: { input: (t) => ({ acls: [aclFor(t)] }), meets: [] },
  deleteAcl: {
    input: (t, site) => site.call("createAcls", { acls: [aclFor(t)] }).then(() => aclFor(t)),
    meets: ["aclRemoved"],
  },
  drain: { input: () => ({ nodeId: 0 }), meets: [] },
  cancelDrain: { input: () => ({ nodeId: 0 }), meets: [] },
  forgetBroker: { input: () => ({ nodeId: 7 }), meets: [] },
  rebalance: { input: () => ({ by: "count", release: false }), meets: ["rebalanced"] },
};

/** Blocks, since a command's question does. */
function meanwhile(site, calls) {
  const script = `for (const [name, input] of ${JSON.stringify(calls)}) {
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(input) };
    const { error } = await (await fetch("${site.url}/api/" + name, request)).json();
    if (error) throw new Error(error);
  }`;
  const { success, stderr } = new Deno.Command(Deno.execPath(), { args: ["eval", "--no-config", script] }).outputSync();
  assert.ok(success, new TextDecoder().decode(stderr));
}

async function seenByClients(site, name) {
  const ask = async (operation, input) => (await site.call(operation, input)).body;
  const records = await startCommand(site.bootstrap, `consume ${name} -f %p:%o:%k,`).output().catch(() => "");
  const settings = await ask("settings", { kind: "topic", name });
  return {
    records: records.split(",").sort(),
    partitions: (await ask("topic", { topic: name })).partitionCount,
    retention: settings.find?.(({ name }) => name === "retention.ms").value,
    offsets: (await ask("group", { group: name })).offsets?.map(({ offset }) => offset),
    snapshots: (await ask("snapshots")).map(({ id }) => id),
    lists: await Array.fromAsync(["deletedTopics", "users", "quotas", "acls"], (list) => ask(list)),
  };
}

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
  const post = (name, body) =>
    fetch(`http://127.0.0.1:${server.address().port}/api/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json", "connection": "close" },
      body: JSON.stringify(body),
    }).then((response) => response.json());
  return { post, [Symbol.dispose]: () => server.close() };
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
      "super.users": "User:ANONYMOUS",
    },
  });
  let count = 0;
  /** Returns the name of a new topic with three records, of its group, and of its snapshot. */
  const prepared = async () => {
    const name = `t${++count}`;
    await site.call(...creation(name));
    await site.write(name, orders(0, 3).map((one) => ({ ...one, partition: 0 })));
    await site.admin(`groups reset-offsets ${name} --topic ${name}:0 --to-offset 2 --execute`);
    await site.call("createSnapshot", { name, topics: [name] });
    return name;
  };
  const previewed = async (operation, name) => {
    const { status, body } = await site.call(`${operation}/preview`, await ROWS[operation].input(name, site));
    assert.equal(status, 200, body.error);
    return { ...body.params, state: body.state };
  };

  for (const [operation, { command, meets }] of Object.entries(ROWS)) {
    for (const situation of meets) {
      await t.step(`${operation}, ${situation} meanwhile`, async () => {
        const name = await prepared();
        const [{ topicId }] = JSON.parse(await site.admin(`topics describe ${name} --json`));
        const [calls, says] = SITUATIONS[situation](name, topicId);
        const confirmation = await previewed(operation, name);
        let before;
        if (command === undefined) meanwhile(site, calls);
        else {
          const line = `${command(name)} --bootstrap ${site.bootstrap} --timeout 60`;
          const { code, err } = await run(line.split(" "), { confirm: () => !meanwhile(site, calls) });
          assert.match(err, says);
          assert.equal(code, 1);
          if (situation !== "deleted") assert.notDeepEqual((before = await seenByClients(site, name)).records, [""]);
        }
        before ??= await seenByClients(site, name);
        assert.match((await site.call(operation, confirmation)).body.error, says);
        assert.deepEqual(await seenByClients(site, name), before);
      });
    }

    await t.step(`${operation}, sent again after a lost answer`, async () => {
      const name = await prepared();
      const confirmation = await previewed(operation, name);
      using relay = await losingRelay(site.url);
      await assert.rejects(relay.post(operation, confirmation));
      const after = await seenByClients(site, name);
      const outcome = await relay.post(operation, confirmation);
      // With one broker, and no hanging transaction, these have nothing to do.
      const fails = ["drain", "forgetBroker", "abortHanging"].includes(operation);
      assert.equal(outcome.error !== undefined, fails, outcome.error);
      // Retention works in the background.
      if (operation !== "alterSetting") assert.deepEqual(await seenByClients(site, name), after);
      if (operation === "resetOffsets") assert.deepEqual(after.offsets.slice(0, 1), ["1"]);
      if (operation === "produce") assert.equal(after.records.filter(Boolean).length, 4);
    });
  }

  await t.step("a console that does not know a confirmation does not say that nothing was changed", async () => {
    const confirmation = await previewed("resetOffsets", await prepared());
    await site.call("resetOffsets", confirmation);
    const { body } = await site.call("resetOffsets", {
      ...confirmation,
      state: { ...confirmation.state, id: "other" },
    });
    assert.match(body.error, /may have been made.*was 2, and is 1 now/);
  });

  await t.step("Erase matches says what it covers, and keeps to that behind an open transaction", async () => {
    const name = await prepared();
    await openTransaction(site, name);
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
