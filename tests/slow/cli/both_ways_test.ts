/**
 * Runs each changing operation as a command on one cluster, and through the console on its twin. Both must say the same,
 * and clients must then see the same.
 */

import assert from "node:assert/strict";
import { operations } from "../../../lib/admin/console/server/thread.ts";
import { carryOut } from "../../../lib/admin/operations/changes/plan.ts";
import { operationRequest } from "../../../lib/protocol/messages/operation.ts";
import { orders, startServed } from "../../clients/console/served.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { aclOf } from "../../support/clients/loose_client.ts";
import { losingClient } from "../../support/clients/losing_client.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const t = { topic: "t" };
const cuts = (offset) => ({ cuts: [0, 1].map((partition) => ({ ...t, partition, offset })) });
const reset = (to, topics = ["t"]) => ({
  group: "g",
  partitions: topics.map((topic) => ({ topic, partition: null })),
  to,
});
const setting = (setting, value) => ({ kind: "topic", name: "t", setting, value });
const acl = (more) => ({
  acls: [aclOf({ principal: "User:bob", type: "topic", name: "t", operation: "Read", ...more })],
});
const quota = (holder, value) => ({ holder, quota: "producer_byte_rate", value });
const deleted = (topic, more) => async (site) => {
  const { topicId } = (await site.call("deletedTopics")).body.find(({ name }) => name === topic);
  return { topic, topicId, ...more };
};
const fromBackup = { backup: null, acceptsLosses: false };

/** The command, the console's operation and its input, and what both must say. */
const STEPS = [
  ["topics create n --partitions 2 --config retention.ms=2h", "createTopic", {
    topic: "n",
    partitions: 2,
    settings: { "retention.ms": "2h" },
  }, /created with 2/],
  ["topics create n", "createTopic", { topic: "n", settings: {} }, /already exists/],
  ["topics alter n --partitions 3", "addPartitions", { topic: "n", partitions: 3 }, /3 partitions now/],
  ["topics alter n --partitions 3", "addPartitions", { topic: "n", partitions: 3 }, /3 partitions already/],
  ["configs alter --topic t --set retention.ms=60h", "alterSetting", setting("retention.ms", " 60h"), /changed/],
  [
    "configs alter --topic t --delete retention.sm",
    "alterSetting",
    setting("retention.sm", null),
    /no setting retention.sm/,
  ],
  ["configs alter --broker 0 --set snapshot.interval.ms=1h", "alterSetting", {
    kind: "broker",
    name: "0",
    setting: "snapshot.interval.ms",
    value: "1h",
  }, /for all brokers/],
  ["groups reset-offsets g --topic t:0 --to-offset 30 --execute", null],
  [
    "groups reset-offsets g --topic t --shift-by -10 --execute",
    "resetOffsets",
    reset({ kind: "shift", by: -10 }),
    /t +0 +30 +20.*1 offset reset/s,
  ],
  [
    "groups reset-offsets g --topic t --to-offset 15 --execute",
    "resetOffsets",
    reset({ kind: "offset", offset: 15 }),
    /2 offsets reset/,
  ],
  ["snapshots create s", "createSnapshot", { name: "s", topics: null }, /created: the cluster with 4 topics/],
  ["backup run", "runBackup", {}, /is up to date/],
  ["backup verify", "verifyBackup", { backup: null }, /can be restored/],
  [
    "delete-records --topic t --before-offset 50 --yes",
    "deleteRecords",
    cuts(50),
    /t\/1 ends at 20.*nothing was deleted/,
  ],
  [
    "delete-records --topic t --before-offset 10 --yes",
    "deleteRecords",
    cuts(10),
    /LOG START.*snapshots may still have/s,
  ],
  ["erase t:0 --offset 100 --yes", "eraseRecords", {
    targets: [{ ...t, partition: 0, offsets: [100] }],
  }, /t\/0 ends at 100.*nothing was erased/],
  ["erase t --filter offset==12 --yes", "eraseRecords", {
    targets: [0, 1].map((partition) => ({ ...t, partition })),
    search: { filter: "offset==12", filterIn: "expression" },
  }, /Erased 2 records.*kaas snapshots delete/s],
  [(file) => `delete-records --from-file ${file} --yes`, "deleteRecords", {
    cuts: ["t", "c"].map((topic) => ({ topic, partition: 0, offset: -1 })),
  }, /c: the topic's cleanup.policy lacks delete.*nothing was deleted/],
  ["topics clone t t2 --snapshot s", "cloneTopic", { ...t, newName: "t2", snapshot: "s" }, /t2 created from t/],
  ["topics clone t t --snapshot s", "cloneTopic", { ...t, newName: "t", snapshot: "s" }, /needs a new name/],
  ["topics delete t2 --yes", "deleteTopic", { topic: "t2" }, /can be undeleted until/],
  ["topics delete t2 --yes", "deleteTopic", { topic: "t2" }, /no such topic/],
  ["topics undelete t2 --as n", "undeleteTopic", deleted("t2", { newName: "n" }), /choose another name/],
  ["topics undelete t2 --as t3", "undeleteTopic", deleted("t2", { newName: "t3" }), /t3 is back/],
  [
    "topics clone t t4 --from backup",
    "restoreBackedUpTopic",
    { ...t, newName: "t4", ...fromBackup },
    /t4 was restored/,
  ],
  [
    "topics restore t --from backup --execute",
    "restoreBackedUpTopic",
    { ...t, newName: "t", ...fromBackup },
    /t was restored/,
  ],
  ["topics restore t --snapshot s --execute", "restoreTopic", { ...t, snapshot: "s" }, /drops 0 records.*t restored/s],
  ["snapshots delete s --yes", "deleteSnapshot", { snapshot: "s" }, /deleted/],
  ["snapshots delete s --yes", "deleteSnapshot", { snapshot: "s" }, /no snapshot/],
  ["groups delete g", "deleteGroup", { group: "g" }, /group g deleted/],
  ["groups delete g", "deleteGroup", { group: "g" }, /no such group/],
  ["transactions abort payer --yes", "abortTransaction", { transactionalId: "payer" }, /payer aborted/],
  ["transactions abort payer --yes", "abortTransaction", { transactionalId: "payer" }, /nothing to abort/],
  ["transactions abort --topic n:0 --start-offset 0 --yes", "abortHanging", {
    topic: "n",
    partition: 0,
    startOffset: 0,
  }, /no open transaction/],
  [
    (file) => `users create bob --password-file ${file}`,
    "setPassword",
    { user: "bob", password: "p", isNew: true },
    /Created user bob/,
  ],
  [
    (file) => `users create app --password-file ${file}`,
    "setPassword",
    { user: "app", password: "p", isNew: true },
    /user app exists/,
  ],
  [
    (file) => `users create * --password-file ${file}`,
    "setPassword",
    { user: "*", password: "p", isNew: true },
    /everybody/,
  ],
  [(file) => `users set-password bob --password-file ${file}`, "setPassword", {
    user: "bob",
    password: "p",
    isNew: false,
  }, /Changed/],
  ["acls allow bob --topic t --read", "createAcls", acl(), /User:bob +Allow/],
  [
    "acls deny bob --topic t* --read",
    "createAcls",
    acl({ name: "t*", permission: "Deny" }),
    /wildcard only on its own/,
  ],
  ["acls allow bob --topic t --read --host localhost", "createAcls", acl({ host: "localhost" }), /not an IP address/],
  ["acls allow bob --topic a,b --read", "createAcls", acl({ name: "a,b" }), /no topic can have/],
  [
    "acls allow bob --group t --write",
    "createAcls",
    acl({ type: "group", operation: "Write" }),
    /group has no operation Write/,
  ],
  [
    "acls deny user:bob --topic t --read",
    "createAcls",
    acl({ principal: "User:user:bob", permission: "Deny" }),
    /plain name/,
  ],
  [
    "quotas alter --user bob --set producer_byte_rate=1.000",
    "alterQuota",
    quota({ user: "bob" }, "1.000"),
    /ambiguous/,
  ],
  ["acls remove bob --topic t --read", "deleteAcl", acl().acls[0], /removed 1 ACL/],
  ["acls remove bob --topic t --read", "deleteAcl", acl().acls[0], /no ACL matches/],
  [
    "quotas alter --user User:bob --set producer_byte_rate=1MiB",
    "alterQuota",
    quota({ user: "User:bob" }, "1MiB"),
    /^bob .* 1048576/m,
  ],
  [
    "quotas alter --user shpo --set producer_byte_rate=1",
    "alterQuota",
    quota({ user: "shpo" }, "1"),
    /No user .* is named shpo/,
  ],
  ["quotas alter --user app-* --set producer_byte_rate=1", "alterQuota", quota({ user: "app-*" }, "1"), /wildcard/],
  ["users delete bob", "deleteUser", { user: "bob" }, /Deleted user bob/],
  ["users delete bob", "deleteUser", { user: "bob" }, /no user bob/],
  ["drain 0", "drain", { nodeId: 0 }, /no other live broker/],
  ["drain 0 --cancel", "cancelDrain", { nodeId: 0 }, /was not being drained/],
  ["forget 7", "forgetBroker", { nodeId: 7 }, /no broker 7/],
  ["rebalance --by load", "rebalance", { by: "load", release: false }, /balanced by load/],
];

async function startSite(store) {
  const site = await startServed({
    flags: ["--node-id", "0", "--listen", "SASL_PLAINTEXT=127.0.0.1:0"],
    settings: {
      "backup.url": store.url,
      "backup.interval.ms": "0",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS;User:app",
      "sasl.enabled.mechanisms": "SCRAM-SHA-512",
      "sasl.users": 'user_app="secret"',
    },
  });
  await site.admin("topics create t --partitions 2");
  await site.admin("topics create c pay --partitions 1 --config cleanup.policy=compact");
  await site.write("t", orders(0, 120).map((one, at) => ({ ...one, partition: at < 100 ? 0 : 1 })));
  using client = await RawClient.connect(site.port);
  const producer = await transactionalAt(new WireClient(client), "payer");
  await succeeds(() => producer.addOffsets("other"));
  const { body: token } = await site.call("login", {}, { authorization: `Basic ${btoa("app:secret")}` });
  return { ...site, call: (name, input) => site.call(name, input, { "kaas-token": token }) };
}

/** Leaves out what differs between two clusters: IDs, times, folders and sizes. */
function general(text) {
  return text.replace(
    /(?<=Done at ).*|[\w-]{36}|\d{8}-\d{6}-\w{6}|\d{4}-?\d\d-?\d\dT[\w:.-]+|file:\S+|[\d.]+ (Ki)?B\b/g,
    "…",
  ).replace(
    / +/g,
    " ",
  );
}

async function seenByClients(site) {
  const topics = JSON.parse(await site.admin("topics list --json")).map(({ topic }) => topic).join(" ");
  const lists = ["groups list", "users list", "acls list", "quotas list", "snapshots list", "topics deleted"];
  const texts = await Array.fromAsync([`topics describe ${topics}`, ...lists], (line) => site.admin(line));
  const described = texts[0].replace(/^( +\d+ +\d+) +\d+/gm, "$1");
  const group = await tryAdmin("groups describe g --json", site);
  const groups = texts[1].replace(/ +\d+\.\d .*/g, "");
  const offsets = group.out.replace(/"(lagSeconds|stillSeconds|progress)": .*/g, "");
  // The console's user has signed in.
  const rest = texts.slice(2).map((text) => text.replace(/User:\w+(?= at )/g, "User"));
  return general([described, groups, ...rest, offsets].join("\n"));
}

Deno.test("Each change of the console is compared with its command", () => {
  const changes = [...operations].filter(([, operation]) => "plan" in operation).map(([name]) => name);
  const compared = new Set([...STEPS.flatMap(([, name]) => name ?? []), "produce", "purgeTopic"]);
  assert.deepEqual(compared, new Set(changes));
});

Deno.test("A command and the console say and do the same, also if they fail or succeed in part", async (t) => {
  using stores = new DisposableStack();
  await using commanded = await startSite(stores.use(temporaryFolder()));
  await using clicked = await startSite(stores.use(temporaryFolder()));
  const file = `${stores.use(temporaryFolder()).path}/input`;
  const partitions = ["t", "c"].map((topic) => ({ topic, partition: 0, offset: -1 }));
  await Deno.writeTextFile(file, JSON.stringify({ partitions }));

  async function byConsole(name, input) {
    const { body: preview } = await clicked.call(
      `${name}/preview`,
      typeof input === "function" ? await input(clicked) : input,
    );
    const { lines = [], warnings = [], error } = preview.error
      ? preview
      : (await clicked.call(name, { ...preview.params, state: preview.state })).body;
    return { text: [...lines, ...warnings, ...error ? [error] : []].join("\n"), hasFailed: error !== undefined };
  }

  for (const [command, name, input, says] of STEPS) {
    const line = typeof command === "function" ? command(file) : command;
    await t.step(line.replace(file, "FILE"), async () => {
      const { code, out, err } = await run(line.split(" ").concat("-b", commanded.bootstrap, "--timeout", "60"), {
        readTextFile: Deno.readTextFile,
      });
      if (name === null) return void await clicked.admin(line);
      const { text, hasFailed } = await byConsole(name, input);
      const printed = (out + err).replace(/^kaas [a-z -]+: |^Try .*| --bootstrap \S+/gm, "").trim();
      assert.match(text, says);
      assert.deepEqual([general(text), hasFailed], [general(printed), code !== 0]);
      assert.equal(await seenByClients(clicked), await seenByClients(commanded));
    });
  }

  await t.step("produce", async () => {
    await startCommand(commanded.bootstrap, "produce n -p 0 -k k -H a=b", ["v\n"]).output();
    await byConsole("produce", { topic: "n", partition: 0, key: "k", value: "v", headers: [["a", "b"]] });
    for (const { bootstrap } of [commanded, clicked]) {
      assert.equal(await startCommand(bootstrap, "consume n -f %k,%v,%h").output(), "k,v,a=b");
    }
  });

  await t.step("topics delete --purge", async () => {
    for (const site of [commanded, clicked]) await site.admin("snapshots create kept");
    const { err } = await tryAdmin("topics delete n --purge --yes", commanded);
    await byConsole("deleteTopic", { topic: "n" });
    const { text } = await byConsole("purgeTopic", deleted("n"));
    assert.match(text, /snapshots may still have the records/);
    assert.equal(general(text), general(`topic n purged\n${err.trim()}`));
    assert.equal(await seenByClients(clicked), await seenByClients(commanded));
  });
});

Deno.test("If an answer is lost, each change says what the cluster says, or that it may have been made", async (t) => {
  using store = temporaryFolder();
  await using site = await startSite(store);
  const consoleUser = { home: { registryUrl: null } };
  for (const [command, name, input, says] of STEPS) {
    if (name === null) await site.admin(command);
    if (name === null) continue;
    await t.step(`${name}: ${says}`, async () => {
      using losing = losingClient(site.port);
      const operation = operations.get(name);
      const params = operation.input.parse(typeof input === "function" ? await input(site) : input);
      const plan = await (async () => await operation.plan(params, losing.client, consoleUser))().catch((error) =>
        error
      );
      if (plan instanceof Error) return assert.match(plan.message, says);
      assert.match(plan.subject, /\w/);
      await losing.client.nodeIds();
      losing.loseNextChange();
      const outcome = await carryOut(plan, losing.client, () => {}).catch((error) => ({ lines: [error.message] }));
      const { lines, warnings = [], failures = [], isInDoubt } = outcome;
      // These steps send nothing.
      assert.equal(
        losing.lostKey() !== null,
        !/partitions already|ambiguous|no snapshot/.test(says.source),
      );
      if (says.source === "no snapshot") return assert.match(failures.join(), says);
      // One of kaas's own operations gets its first outcome.
      if (losing.lostKey() === operationRequest.apiKey) assert.equal(isInDoubt, undefined);
      if (isInDoubt) assert.match(failures[0], /may have been made/);
      else assert.match([...lines, ...warnings].join("\n"), says);
      assert.equal(failures.length > 0, isInDoubt === true);
    });
  }
});
