/** Says of each command whether it destroys something, and holds those that do to asking first. */

import assert from "node:assert/strict";
import { Sites, textOf } from "../../support/backup/sites.ts";
import { archived, pathsIn, write } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { allCommands } from "../../support/source/command_reference.ts";

/** Destroys nothing, or keeps what it replaces. */
const KEEPS = "keeps";
/** Replaces or removes only what the command line names, such as a setting, a user or a group, as Kafka's tools do. */
const NAMED = "named";
/** Shows what it would do, unless it is given `--execute`. */
const PREVIEWS = "previews";

/** Each function is the row of a command that destroys something. It returns a case in which the command must ask. */
const ROWS = {
  "broker": KEEPS,
  "controller": KEEPS,
  "produce": KEEPS,
  "consume": KEEPS,
  "completion": KEEPS,
  "test-broker": KEEPS,
  "clients": KEEPS,
  "topics list": KEEPS,
  "topics describe": KEEPS,
  "topics create": KEEPS,
  "topics alter": async (sites) =>
    online(
      await withTopic(sites),
      "topics alter t --config retention.bytes=0",
      /2 of 2 records/,
      "configs describe --topic t",
    ),
  "topics delete": async (sites) => {
    const wire = await withDeletedTopic(sites);
    await wire.createTopic("gone");
    return online(wire, "topics delete gone --purge", /topic gone, which was deleted at/, "topics deleted");
  },
  "topics deleted": KEEPS,
  "topics undelete": async (sites) => {
    const line = "topics undelete gone --config retention.ms=7";
    return online(await withDeletedTopic(sites), line, /gone: records older than 7 milliseconds may/, "topics deleted");
  },
  "topics clone": KEEPS,
  "topics restore": PREVIEWS,
  "groups list": KEEPS,
  "groups describe": KEEPS,
  "groups reset-offsets": PREVIEWS,
  "groups redrive": PREVIEWS,
  "groups delete": NAMED,
  "groups delete-offsets": NAMED,
  "schemas list": KEEPS,
  "schemas show": KEEPS,
  "schemas register": KEEPS,
  "schemas check": KEEPS,
  "schemas compare": KEEPS,
  "schemas compatibility": NAMED,
  "schemas delete": async (sites) => {
    const wire = await withTopic(sites);
    await startCommand(`127.0.0.1:${wire.port}`, "schemas register s - --type avro", ['"int"']).output();
    return online(wire, "schemas delete s", /all versions of s/, "schemas list");
  },
  "schemas import": KEEPS,
  "transactions list": KEEPS,
  "transactions describe": KEEPS,
  "transactions abort": async (sites) => {
    const wire = await withTopic(sites);
    const producer = await transactionalAt(wire, "payer");
    await succeeds(() => producer.produce("t", 0, ["open"]));
    return online(wire, "transactions abort payer", /Abort payer/, "transactions list");
  },
  "transactions find-hanging": KEEPS,
  "configs describe": KEEPS,
  "configs alter": async (sites) => {
    const line = "configs alter --all-brokers --set log.retention.bytes=0";
    return online(await withTopic(sites), line, /t: .* 2 of 2 records/, "configs describe --topic t");
  },
  "delete-records": async (sites) => {
    const line = "delete-records --topic t --before-offset 1";
    const row = online(await withTopic(sites), line, /t\/0: the records before offset 1/, "topics describe t");
    // Rates change by themselves.
    return { ...row, state: async () => JSON.stringify(await row.state()).replace(/(?<=PerSecond":)[^,}]+/g, "0") };
  },
  "erase": async (sites) => {
    const wire = await withTopic(sites);
    const row = online(wire, "erase t:0 --offset 1", /t\/0: 1 record \(offset 1\)/, "topics list");
    return { ...row, state: () => startCommand(`127.0.0.1:${wire.port}`, "consume t -f %o,").output() };
  },
  "users list": KEEPS,
  "users create": KEEPS,
  "users set-password": NAMED,
  "users delete": NAMED,
  "acls list": KEEPS,
  "acls allow": KEEPS,
  "acls deny": KEEPS,
  "acls remove": async (sites) => {
    const data = `--data ${sites.folder()}`;
    await admin(`acls deny * --read --topic secret ${data}`);
    return { line: `acls remove * --deny ${data}`, lists: /secret/, state: () => admin(`acls list ${data}`) };
  },
  "acls test": KEEPS,
  "quotas list": KEEPS,
  "quotas alter": NAMED,
  "certificates create": KEEPS,
  "certificates show": KEEPS,
  "profiles create": NAMED,
  "profiles use": KEEPS,
  "profiles list": KEEPS,
  "profiles delete": NAMED,
  "health": KEEPS,
  "perf": KEEPS,
  "cluster": KEEPS,
  "brokers": KEEPS,
  "partitions": KEEPS,
  "drain": KEEPS,
  "forget": KEEPS,
  "rebalance": KEEPS,
  "snapshots create": KEEPS,
  "snapshots list": KEEPS,
  "snapshots delete": async (sites) => {
    const wire = await withTopic(sites);
    await admin("snapshots create mine", wire);
    return online(wire, "snapshots delete mine", /delete mine/, "snapshots list");
  },
  "snapshots schedule": async (sites) => {
    const wire = await withTopic(sites);
    await admin("snapshots schedule --every 1s", wire);
    await until(async () => {
      await write(wire, "t", "c");
      return (await admin("snapshots list", wire)).length > 1;
    }, "two snapshots");
    return online(wire, "snapshots schedule --keep 1", /scheduled snapshot \S+, taken at/, "snapshots schedule");
  },
  "backup run": NAMED,
  "backup status": KEEPS,
  "backup verify": KEEPS,
  "backup delete": async (sites) => {
    await stoppedSite(sites);
    const [repository] = Deno.readDirSync(sites.store.path);
    const line = `backup delete ${sites.store.url}/${repository.name} --accept-data-loss`;
    return { line, lists: /all backups in it/, state: () => sites.objects(/./) };
  },
  "restore": async (sites) => {
    await stoppedSite(sites);
    const line = `restore ${sites.store.url} --data ${sites.folder()} --wait 1ms`;
    return { line, lists: /retires the old site.*shut down.*--drill/, state: () => sites.objects(/./) };
  },
  "import-kafka": NAMED,
  "import-strimzi": KEEPS,
  "standby": async (sites) => {
    const old = await stoppedSite(sites, (site) => admin("snapshots create mine", site));
    const data = sites.folder();
    await admin(`restore ${sites.store.url} --data ${data} --wait 1ms --yes`);
    await sites.serve(data);
    const line = `standby ${sites.store.url} --data ${old} --once`;
    return { line, lists: /manual snapshot mine/, state: () => pathsIn(old, /snapshot/) };
  },
  "promote": async (sites) => {
    await stoppedSite(sites);
    const line = `promote --data ${await sites.standby()} --wait 1ms`;
    return { line, lists: /retires the old site/, state: () => sites.objects(/./) };
  },
  "diverged": KEEPS,
  "check-volume": KEEPS,
  "repair": async (sites) => {
    const data = await stoppedSite(sites, (site) => transactionalAt(site, "payer"));
    await Deno.remove(`${data}/__cluster/transactions`, { recursive: true });
    return { line: `repair --data ${data}`, lists: /Damaged: .*transactions/, state: () => pathsIn(data, /./) };
  },
  "free-space": async (sites) => {
    const data = await stoppedSite(sites, (site) => site.deleteTopic("t"));
    const state = () => pathsIn(data, /\.log$/);
    return { line: `free-space --data ${data}`, lists: /topic t, which was deleted at/, state };
  },
  "inspect-partition": KEEPS,
  "dump-segment": KEEPS,
};

async function withTopic(sites) {
  const wire = sites.use(await WireBroker.start());
  await wire.createTopic("t");
  await write(wire, "t", "ab");
  return wire;
}

async function withDeletedTopic(sites) {
  const wire = await withTopic(sites);
  await wire.createTopic("gone");
  await wire.deleteTopic("gone");
  return wire;
}

function online(wire, line, lists, query) {
  return { line: `${line} --bootstrap 127.0.0.1:${wire.port} --timeout 60`, lists, state: () => admin(query, wire) };
}

/** Returns the folder of a cluster that was backed up, and shut down. */
async function stoppedSite(sites, use = (_site) => {}) {
  const site = await sites.serve();
  await site.createTopic("t");
  await write(site, "t", "ab");
  await use(site);
  await archived(site);
  await site.stop();
  return site.data;
}

function leavesOf(command, path = command.name()) {
  if (command.commands.length === 0) return [[path, command.options.map(({ long }) => long)]];
  return command.commands.flatMap((child) => leavesOf(child, `${path} ${child.name()}`));
}

Deno.test("Each command has a row that says whether it destroys something, and the flag that goes with that", () => {
  const leaves = new Map(allCommands().flatMap((command) => leavesOf(command)));
  assert.deepEqual([...leaves.keys()].sort(), Object.keys(ROWS).sort());
  for (const [name, row] of Object.entries(ROWS)) {
    if (typeof row === "function") assert.ok(leaves.get(name).includes("--yes"), name);
    assert.equal(leaves.get(name).includes("--execute"), row === PREVIEWS, name);
  }
});

for (const [name, row] of Object.entries(ROWS).filter(([, row]) => typeof row === "function")) {
  Deno.test(`kaas ${name} says what would go, and changes nothing until that is confirmed`, async () => {
    await using sites = new Sites();
    const { line, lists, state } = await row(sites);
    const before = await state();
    const { code, out, err } = await run(line.split(" "));
    assert.match(err, /Nothing was changed: confirm at the prompt or use --yes/);
    assert.match(out + err, lists);
    assert.equal(code, 1);
    assert.deepEqual(await state(), before);

    const confirmed = await run(line.split(" "), { confirm: () => true });
    assert.equal(confirmed.code, 0, confirmed.err);
    assert.notDeepEqual(await state(), before);
  });
}

Deno.test("standby --accept-data-loss still lists the old site's snapshots, and asks", async () => {
  await using sites = new Sites();
  const { line, lists, state } = await ROWS.standby(sites);
  const before = await state();
  const { code, err } = await tryAdmin(`${line} --accept-data-loss`);
  assert.equal(code, 1);
  assert.match(err, lists);
  assert.deepEqual(await state(), before);
  await adminText(`${line} --accept-data-loss --yes`);
  assert.deepEqual(await state(), []);
});

for (const state of ["shut down", "paused"]) {
  Deno.test(`The question of promote gives the restore point, if the old site is ${state}`, async () => {
    await using sites = new Sites();
    const site = await sites.serve();
    await site.createTopic("t");
    await write(site, "t", "a");
    await archived(site);
    if (state === "shut down") await site.stop();
    const line = `promote --data ${await sites.standby()} --wait 1ms`;
    const stall = Promise.withResolvers();
    site.faults.storeStall = stall.promise;
    let asked = "";
    const confirm = (question) => Boolean(asked += question);
    const { out } = await run(line.split(" "), { confirm }).finally(stall.resolve);
    const [point] = /records as of \S+Z/.exec(out);
    assert.ok(asked.includes(point), asked);
    assert.match(out, /kaas broker --data \S+ --set cluster.create.enable=false/);
  });
}

Deno.test("topics delete asks only about topics that exist, and does not repeat a declined question", async () => {
  await using sites = new Sites();
  const wire = await withTopic(sites);
  const asked = [];
  const decline = (names) =>
    run(`topics delete ${names} --purge --bootstrap 127.0.0.1:${wire.port} --timeout 60`.split(" "), {
      confirm: (question) => asked.push(question) && false,
    });
  const absent = await decline("typo");
  assert.deepEqual([absent.code, asked], [1, []]);
  assert.match(absent.err, /topic typo/);
  assert.equal((await decline("typo --if-exists")).code, 0);
  const declined = await decline("t typo");
  assert.deepEqual([declined.code, asked], [1, ["Delete t and all records in it, for good?"]]);
  assert.match(declined.err, /^[^?]*nothing was changed\n$/);
});

Deno.test("A restore that is not confirmed leaves the old site able to start", async () => {
  await using sites = new Sites();
  const old = await stoppedSite(sites);
  assert.equal((await tryAdmin(`restore ${sites.store.url} --data ${sites.folder()} --wait 1ms`)).code, 1);
  assert.equal(await textOf(await sites.serve(old)), "ab");
});

Deno.test("A restore asks before it stops an old site that is only paused, and names the drill", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t");
  await write(site, "t", "a");
  await archived(site);
  const stall = Promise.withResolvers();
  site.faults.storeStall = stall.promise;
  const { code, err } = await tryAdmin(`restore ${sites.store.url} --data ${sites.folder()} --wait 1ms`);
  stall.resolve();
  assert.match(err, /does not answer.*--drill.*Nothing was changed/);
  assert.equal(code, 1);
  await write(site, "t", "b");
  await archived(site);
  assert.equal(await textOf(site), "ab");
});

Deno.test("acls remove asks only if a wildcard or a missing resource widens it", async () => {
  await using sites = new Sites();
  const data = `--data ${sites.folder()}`;
  for (const topic of ["a", "b", "*"]) await admin(`acls allow alice --read --topic ${topic} ${data}`);
  assert.equal((await tryAdmin(`acls remove alice ${data}`)).code, 1);
  assert.equal((await tryAdmin(`acls remove alice --topic * ${data}`)).code, 1);
  assert.match(await adminText(`acls remove alice --topic a ${data}`), /^removed/);
  await admin(`acls remove alice --yes ${data}`);
  assert.deepEqual(await admin(`acls list ${data}`), []);
});
