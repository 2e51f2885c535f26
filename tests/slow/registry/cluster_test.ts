/** An ID means one schema, with real processes. */

import assert from "node:assert/strict";
import { startServed } from "../../clients/console/served.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { Registrations, registryOwnerIn } from "../../support/schemas/registrations.ts";
import { record, Rest } from "../../support/schemas/rest.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

function start(dataFolder: string, nodeId = 0, settings = {}) {
  const flags = [`--node-id=${nodeId}`, `--registry-listen=127.0.0.1:${freePort()}`];
  return startServed({ dataFolder, flags, settings: { "broker.session.timeout.ms": "6000", ...settings } });
}

Deno.test("Schemas registered through three brokers keep their IDs while the registry's owner fails or stops", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(temporaryFolder()).path;
  const brokers = await Array.fromAsync([0, 1, 2], async (nodeId) => stack.use(await start(folder, nodeId)));
  const all = brokers.map(({ registryUrl }) => Rest.at(registryUrl));
  const registrations = new Registrations();
  for (const fault of ["kill", "pause", "terminate"] as const) {
    await registrations.add(all, 5);
    const nodeId = registryOwnerIn(await Deno.readTextFile(`${folder}/__cluster/assignment.json`));
    const owner = brokers[nodeId];
    const others = all.toSpliced(nodeId, 1);
    const before = registrations.ids.size;
    const adding = registrations.add(fault === "pause" ? all : others, 30);
    await until(() => registrations.ids.size > before, "registrations");
    await (fault === "pause" ? Deno.kill(owner.pid(), "SIGSTOP") : owner[fault]());
    await registrations.add(others, 2).finally(() =>
      fault === "pause" ? Deno.kill(owner.pid(), "SIGCONT") : owner.restart()
    );
    await adding;
  }
  await registrations.verify(all);

  const [{ bootstrap, admin }] = brokers;
  await admin("topics create t --partitions 3 --config confluent.value.schema.validation=true");
  await all[1].register("t-value", '"int"');
  await all[2].register("t-value", '"long"');
  const produce = (partition: number) => startCommand(bootstrap, `produce t -p ${partition} --schema t-value:1`, ["1"]);
  for (const partition of [0, 1, 2]) await produce(partition).output();
  await all[0].ok("DELETE /subjects/t-value/versions/1");
  await until(async () => /not a version/.test((await produce(0).ended).err), "the deletion to count");
  for (const broker of brokers) assert.doesNotMatch(broker.logs(), /unexpected failure/);
});

Deno.test("A broker's cached schema ID follows deletion and import, and is served while the registry's owner is paused", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(temporaryFolder()).path;
  const settings = { "broker.session.timeout.ms": "60000" };
  const brokers = await Array.fromAsync([0, 1], async (nodeId) => stack.use(await start(folder, nodeId, settings)));
  const all = brokers.map(({ registryUrl }) => Rest.at(registryUrl));
  const ownerNow = async () => registryOwnerIn(await Deno.readTextFile(`${folder}/__cluster/assignment.json`));
  const lookUp = () => Promise.all(all.map(async (one) => (await one.call("GET /schemas/ids/1")).json.deleted));
  await all[0].register("s", '"int"');
  const client = stack.adopt(brokers[await ownerNow()].client(), (one) => one.close());
  await until(async () => (await client.nodeIds()).length === 2, "the owner to know the other broker");
  assert.deepEqual(await lookUp(), [false, false]);
  await all[0].ok("DELETE /subjects/s");
  assert.deepEqual(await lookUp(), [true, true]);
  await all[1].ok("DELETE /subjects/s?permanent=true");
  assert.deepEqual(await lookUp(), [undefined, undefined]);
  await all[0].ok("PUT /mode", { mode: "IMPORT" });
  await all[0].register("s", '"int"', { id: 1 });
  assert.deepEqual(await lookUp(), [false, false]);
  const owner = await ownerNow();
  Deno.kill(brokers[owner].pid(), "SIGSTOP");
  stack.defer(() => Deno.kill(brokers[owner].pid(), "SIGCONT"));
  await all[1 - owner].ok("GET /schemas/ids/1");
  assert.equal(await ownerNow(), owner);
});

Deno.test("A restored registry has the backed-up schemas, and reuses no schema ID", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(temporaryFolder()).path;
  await Deno.mkdir(`${folder}/store`);
  const lost = stack.use(await start(`${folder}/lost`, 0, { "backup.url": `file://${folder}/store` }));
  await Rest.at(lost.registryUrl).register("t-value", record("A", { a: "int" }));
  await startCommand(lost.bootstrap, "produce t --schema t-value", ['{"a":1}']).output();
  // The backup must also find a journal that nobody has used since the start.
  await lost.terminate();
  await lost.restart();
  await lost.admin("backup run");
  for (const name of ["first", "second"]) {
    await adminText(`restore file://${folder}/store --data ${folder}/${name} --drill`);
  }
  const subjects = ["late", ":.new:late"];
  const register = (url: string, name: string) =>
    Promise.all(subjects.map((one) => Rest.at(url).register(one, record(name))));
  let former = await register(lost.registryUrl, "lost");
  const lostId = `GET /schemas/ids/${former[0]}`;
  await Rest.at(lost.registryUrl).ok(lostId);
  await lost.kill();
  for (const name of ["first", "second"]) {
    await using restored = await start(`${folder}/${name}`);
    assert.equal(await startCommand(restored.bootstrap, "consume t").output(), '{"a":1}\n');
    await Rest.at(restored.registryUrl).refuses(40403, lostId);
    const ids = await register(restored.registryUrl, name);
    assert.ok(ids.every((id, at) => id >= former[at] + 1_000_000), `${ids} after ${former}`);
    former = ids;
  }
});

Deno.test("A promoted standby has the schemas from incremental backups, and reuses no schema ID", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(temporaryFolder()).path;
  await Deno.mkdir(`${folder}/store`);
  const old = stack.use(await start(`${folder}/old`, 0, { "backup.url": `file://${folder}/store` }));
  await old.admin("backup run");
  await adminText(`standby file://${folder}/store --data ${folder}/new --once`);
  const registrations = new Registrations();
  await registrations.add([Rest.at(old.registryUrl)], 10);
  await adminText(`promote --yes --wait 1m --data ${folder}/new`);
  await using promoted = await start(`${folder}/new`);
  const rest = Rest.at(promoted.registryUrl);
  await registrations.verify([rest]);
  assert.ok(await rest.register("late", '"int"') > 1_000_000);
});
