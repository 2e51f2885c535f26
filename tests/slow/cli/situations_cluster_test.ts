/** The situations that need a cluster of their own: a broker leaves, a partition goes offline, a user has few rights. */

import assert from "node:assert/strict";
import { globSync, renameSync } from "node:fs";
import { startServed } from "../../clients/console/served.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFile, temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { assertFate, confirms, prepared, previewed, ROWS, RUNS, seenByClients, send } from "./situation_rows.ts";
import { meanwhileSync } from "./somebody_else.ts";

const settingsWith = (store) => ({
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users": "User:admin;User:ANONYMOUS",
  "backup.url": store.url,
  "backup.interval.ms": "0",
});

/** These would be about the brokers that the test moves, or have nothing to do. */
const UNMOVED = ["drain", "cancelDrain", "forgetBroker", "abortHanging"];

const UNREADABLE = /\w+\/0: KAFKA_STORAGE_ERROR.*kaas health says why/;
/** The fates of changes once the partition with the records is offline. */
const OFFLINE = {
  addPartitions: RUNS,
  deleteRecords: /nothing was changed.*\w+\/0 was available, and is unavailable now/,
  eraseRecords: /\w+\/0: the partition is offline.*nothing was erased/,
  alterSetting: UNREADABLE,
  produce: UNREADABLE,
  resetOffsets: UNREADABLE,
  undeleteTopic: /\w+\/0 has gone offline meanwhile/,
  cloneTopic: RUNS,
  restoreTopic: /\w+\/0 has gone offline meanwhile/,
};

Deno.test("A confirmation outlasts a move, and changes nothing that needs an offline partition", async (t) => {
  using store = temporaryFolder();
  using shelf = temporaryFolder();
  const settings = settingsWith(store);
  await using other = await startServed({ settings, flags: ["--node-id", "1"] });
  await using site = await startServed({ settings, flags: ["--node-id", "0"], dataFolder: other.dataFolder });
  const isController = async (nodeId) => (await site.call("cluster")).body.brokers[nodeId].isController;
  const previews = (operations, { port }) =>
    Array.fromAsync(operations, async (operation) => {
      const name = await prepared(site);
      return { operation, name, confirmation: await previewed({ ...site, port }, operation, name) };
    });

  await site.admin("drain 0");
  const moved = await previews(Object.keys(ROWS).filter((operation) => !UNMOVED.includes(operation)), other);
  assert.ok(await isController(1));
  await t.step("a command, whose broker is drained during its question", async () => {
    const name = await prepared(site);
    const before = await seenByClients(site, name);
    const line = `${ROWS.deleteRecords.command(name)} --bootstrap ${other.bootstrap} --timeout 60`;
    const calls = [["cancelDrain", { nodeId: 0 }], ["drain", { nodeId: 1 }]];
    const { code, err } = await run(line.split(" "), { confirm: () => !meanwhileSync(site, calls) });
    assertFate("deleteRecords", RUNS, code === 0 ? "" : err, before, await seenByClients(site, name));
  });
  await other.terminate();
  await until(() => isController(0), "the new controller");
  for (const one of moved) {
    await t.step(`${one.operation}, with another leader, coordinator and controller`, () => confirms(site, one, RUNS));
  }

  await other.restart();
  const offline = await previews(Object.keys(OFFLINE), site);
  const before = await seenByClients(site, offline[0].name);
  // The next leader finds the segment missing.
  const segments = offline.flatMap(({ name }) => globSync(`${site.dataFolder}/${name}/0/*.log`));
  segments.forEach((path, at) => renameSync(path, `${shelf.path}/${at}`));
  await site.admin("drain 1 --cancel");
  await site.admin("drain 0");
  const outcomes = await Array.fromAsync(offline, ({ operation, confirmation }) => send(site, operation, confirmation));
  segments.forEach((path, at) => renameSync(`${shelf.path}/${at}`, path));
  // A leader waits longer after each failure to open a partition.
  await site.admin("drain 0 --cancel");
  await site.admin("drain 1");
  for (const [at, { operation, name }] of offline.entries()) {
    await t.step(`${operation}, with a partition offline`, async () => {
      assertFate(operation, OFFLINE[operation], outcomes[at].error, before, await seenByClients(site, name));
    });
  }
});

/** The other changes need a right on the cluster, or on a group, a transactional ID or another topic. */
const OF_ONE_TOPIC = ["addPartitions", "deleteTopic", "deleteRecords", "eraseRecords", "alterSetting", "produce"];
const DENIED = /needs the permission|you may not describe it|no open transaction starts at 0/;

Deno.test("A user with rights on one topic changes that as previewed, and nothing else", async (t) => {
  using store = temporaryFolder();
  using password = temporaryFile("password", "cheddar");
  const listener = `127.0.0.1:${freePort()}`;
  await using broker = await startServed({
    flags: ["--node-id", "0", "--listen", `SASL_PLAINTEXT=${listener}`],
    settings: { ...settingsWith(store), "sasl.enabled.mechanisms": "SCRAM-SHA-512" },
  });
  const logIn = async (user) => {
    await broker.admin(`users create ${user} --password-file ${password.path}`);
    const { body } = await broker.call("login", {}, { authorization: `Basic ${btoa(`${user}:cheddar`)}` });
    return { ...broker, call: (name, input) => broker.call(name, input, { "kaas-token": body }) };
  };
  const site = await logIn("admin");
  const alice = await logIn("alice");
  const login = `--username alice --login-password-file ${password.path}`;
  const granted = async (right = "All") => {
    const name = await prepared(site);
    await site.admin(`acls allow alice --topic ${name} --operation ${right}`);
    return name;
  };
  const byCommand = async (operation, name, fate) => {
    const before = await seenByClients(site, name);
    const line = `${ROWS[operation].command(name)} --bootstrap ${listener} ${login} --timeout 60`;
    const { code, err } = await run(line.split(" "), {
      confirm: () => true,
      readTextFile: Deno.readTextFile,
    });
    assertFate(operation, fate, code === 0 ? "" : err, before, await seenByClients(site, name));
  };

  await t.step("the right to delete is enough to delete records, and the settings are not asked for", async () => {
    await byCommand("deleteRecords", await granted("Delete"), RUNS);
    assert.doesNotMatch(broker.logs(), /access denied.*DescribeConfigs/);
  });
  const unchanged = await granted();
  for (const [operation, { input, command }] of Object.entries(ROWS)) {
    await t.step(operation, async () => {
      const fate = OF_ONE_TOPIC.includes(operation) ? RUNS : DENIED;
      const topic = () => fate === RUNS ? granted() : unchanged;
      const name = await topic();
      const given = await input(name, site);
      const before = await seenByClients(site, name);
      const { body } = await alice.call(`${operation}/preview`, given);
      const { error } = body.error ? body : (await alice.call(operation, { ...body.params, state: body.state })).body;
      const after = await seenByClients(site, name);
      assertFate(operation, fate, error, before, after);
      if (fate === DENIED) assert.deepEqual(after, before);
      if (command) await byCommand(operation, await topic(), fate);
    });
  }
});
