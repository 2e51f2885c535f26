/** What `kaas import-kafka --from` finds when it compares source and target, with another kaas as the source. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { refuseIfSecured } from "../../../cli/secure/settings.ts";
import { sharePositions } from "../../../lib/admin/operations/queues/share_offsets.ts";
import { RegistryClient } from "../../../lib/admin/schemas/client.ts";
import { copyRegistry } from "../../../lib/admin/schemas/copy_registry.ts";
import { publicationFile } from "../../../lib/backup/prepared_topic.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { aclText } from "../../../lib/security/authorization/acl.ts";
import { unfenced } from "../../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { pathsIn, write } from "../../support/backup/support.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { clientAt, groupOffsetsAt, topicsAt } from "../../support/clients/cluster_content.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { commitOffset, succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { Queue } from "../../support/groups/share_client.ts";
import { scrape, withHealth } from "../../support/metrics/scrape.ts";
import { admin } from "../../support/processes/admin.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import {
  assertImportFails,
  imported,
  ImportProcess,
  keepDoing,
  tryImport,
} from "../../support/processes/import_process.ts";
import { importTest, secured } from "../../support/processes/import_world.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

async function aclsAt(broker: WireBroker): Promise<string[]> {
  return (await admin("acls list", broker)).map(aclText).sort();
}

/** Like `secured`, but clients of the first listener have only the rights that ACLs give them. */
const withoutSuperUsers = { ...secured, "super.users": "" };

/** Runs a command with the rights of a broker. */
function adminOn({ folder }: WireBroker, command: string) {
  return admin(`${command} --data ${folder}`);
}

/** Returns the arguments of an import that logs in at a `secured` source. */
function asAlice({ source, target }: Record<"source" | "target", WireBroker>, flags = "") {
  const ends = { port: source.broker.listeners[1].port, folder: target.folder };
  return [ends, `${flags} --username alice --sasl-mechanism PLAIN`, { KAAS_CLIENT_PASSWORD: "secret" }] as const;
}

importTest(
  "An open transaction blocks a cut-over; after --force, it is reported as lost only if it commits",
  {},
  async (world) => {
    const { source, target, ends } = world;
    const producers = await Array.fromAsync(["committed", "aborted"], async (name) => {
      await source.createTopic(name);
      await write(source, name, "a");
      const producer = await transactionalAt(source, name);
      await succeeds(() => producer.produce(name, 0, ["b", "c"]));
      await write(source, name, "d");
      return producer;
    });
    const open = /committed has an open transaction at the source, of the transactional ID committed/;
    await assertImportFails(new RegExp(`--force .* aborts open transactions[^]*${open.source}`), ends);
    assert.deepEqual(await topicsAt(target.port), []);
    assert.match(await imported(ends, "--force"), open);
    await assertImportFails(open, ends, "--dry-run");
    for (const [at, producer] of producers.entries()) await succeeds(() => producer.end(at === 0));
    const problems = async () => JSON.parse((await tryImport(ends, "--dry-run --json")).out).problems;
    await until(async () => !/open transaction/.test(await problems()), "the markers");
    assert.deepEqual(await problems(), [
      "committed/0 has grown at the source since its cut-over: kaas lacks offsets 1 to 4",
    ]);
  },
);

importTest(
  "--dry-run after a cut-over reports late records, new commits, new topics and damaged segments",
  {},
  async (world) => {
    const { source, target, ends } = world;
    await source.createTopic("t");
    await write(source, "t", "ab", 100);
    await commitOffset(source, "g", "t", 1);
    await imported(ends);

    const late = ["x", "y"].map((value) => batchOf([value], { timestamp: Date.now() }));
    for (const batch of late) await source.append("t", batch);
    for (const [at, batch] of late.entries()) {
      await write(target, "t", "own");
      await assertImportFails(
        new RegExp(`kaas lacks ${at === 0 ? "offsets 2 to 3" : "offset 3"}`),
        ends,
        "--dry-run --force",
      );
      await target.append("t", batch);
    }
    await admin("configs alter --topic t --set retention.ms=-1", source);
    assert.match(await imported(ends, "--dry-run"), /retention.ms of the topic t is -1 at the source, and 604800000/);

    await commitOffset(source, "g", "t", 2);
    await source.createTopic("new");
    await assertImportFails(/group g has moved .* to 2 in t\/0[^]*Problem: new is not in kaas/, ends, "--dry-run");
    assert.deepEqual(await topicsAt(target.port), ["t"]);

    const [segment] = pathsIn(`${target.folder}/t/0`, /\.log$/).sort();
    const intact = Deno.readFileSync(segment);
    for (const bytes of [intact.with(100, intact[100] ^ 1), intact.subarray(0, intact.length / 2), null]) {
      await (bytes ? Deno.writeFile(segment, bytes) : Deno.remove(segment));
      await assertImportFails(/Problem: t\/0 is damaged in kaas/, ends, "--dry-run --force --topics t");
    }
  },
);

importTest("A group that is ahead at the source fails the last check, but blocks no other topic", {}, async (world) => {
  const { source, target, ends } = world;
  await source.createTopic("t");
  await write(source, "t", "abcd");
  await commitOffset(source, "g", "t", 1);
  await new Queue(() => source.client).begin(1);
  const moveTo = async (offset: number, broker: WireBroker) => {
    for (const id of "gq") await admin(`groups reset-offsets ${id} --topic t --to-offset ${offset} --execute`, broker);
  };
  await imported(ends);
  await moveTo(3, source);
  await moveTo(2, target);
  await source.createTopic("u");
  await assertImportFails(/Problem: the group g has moved.*\nProblem: the group q has moved/, ends);
  assert.deepEqual(await topicsAt(target.port), ["t", "u"]);
  for (const offset of [3, 4]) {
    await moveTo(offset, target);
    assert.doesNotMatch(await imported(ends, "--dry-run"), /has moved/);
  }
});

importTest(
  "Each step of an import names the unselected topics, and warns of a Streams changelog",
  {},
  async (world) => {
    const { source, target, ends } = world;
    for (const name of ["another", "app-counts-changelog", "orders", "rates"]) await source.createTopic(name);
    for (const name of ["orders", "rates"]) await commitOffset(source, "app", name, 0);
    const left =
      /not imported: app-counts-changelog \(group app\), rates \(group app\), another\.\n[^]*Warning: .* app-\*/;
    {
      await using follower = new ImportProcess(ends, "--follow --json --topics orders");
      await follower.untilUpToDate(1);
      assert.match(follower.err, left);
    }
    const planned = await imported(ends, "--topics orders --dry-run");
    assert.match(planned, left);
    assert.match(planned, /No selected topic is published in this data folder yet\.\n$/);
    assert.match(await imported(ends, "--topics orders"), left);
    await target.createTopic("app-counts-changelog");
    const checked = await imported(ends, "--topics orders --dry-run");
    assert.match(checked, left);
    assert.match(checked, /has committed, intact, in: orders\.\n$/);
    assert.match(await imported(ends, "--topics orders --dry-run --since 2020-01-15"), /has committed since 2020-01/);

    await target.deleteTopic("app-counts-changelog");
    const said = await imported(ends, "--topics app-*,rates");
    assert.match(said, /not imported: another\.\n/);
    assert.doesNotMatch(said, /Streams/);
    assert.match(await imported(ends, "--topics orders --dry-run"), /imported earlier and may be stale/);
  },
);

importTest("A cut-over refuses a --since that leaves out keys of a compacted topic", {}, async ({ source, ends }) => {
  await source.createTopic("state", { "cleanup.policy": "compact" }, 2);
  await source.append("state", { timestamp: Date.now() - 7_200_000, records: [{ key: "k", value: "v" }] });
  await assertImportFails(/state: --since leaves out older keys/, ends, "--since 1h");
  await imported(ends, "--since 3h");
});

importTest("A pattern that matches no topic is an error in --topics, and a warning in --exclude", {}, async (world) => {
  const { source, target, ends } = world;
  for (const name of ["sales", "payments"]) await source.createTopic(name);
  for (const flag of ["--dry-run", "--force"]) {
    await assertImportFails(/--topics pya\* matches no topic/, ends, `--topics sales,pya* ${flag}`);
  }
  assert.deepEqual(await topicsAt(target.port), []);
  const { warnings } = JSON.parse(await imported(ends, "--exclude pay*,pya* --dry-run --json"));
  assert.deepEqual(warnings, ["--exclude pya* matches no topic that the source shows this user"]);
});

importTest(
  "A cut-over points to a busy topic's new records, and names its copy once it is excluded",
  {},
  async (world) => {
    const { source, target, ends } = world;
    for (const name of ["beats", "t"]) await source.createTopic(name);
    await write(source, "beats", "a");
    {
      await using _writer = keepDoing(() => write(source, "beats", "b"));
      const [, command] = /run "kaas (consume .*?)"/.exec((await tryImport(ends)).err) ?? assert.fail("no command");
      const { out } = await run(`${command} --bootstrap 127.0.0.1:${source.port}`.split(" "));
      assert.equal(JSON.parse(out).value, "b");
    }
    assert.match(
      await imported(ends, "--exclude beats"),
      /not imported: beats \(unpublished copy\).*--discard --topics/,
    );
    const { err } = await run(`topics create beats --bootstrap 127.0.0.1:${target.port}`.split(" "));
    assert.match(err, /--discard --topics beats"/);
  },
);

importTest("Pending transactional offsets block a cut-over, even a group's first", {}, async ({ source, ends }) => {
  await source.createTopic("t");
  await source.createTopic("u");
  await commitOffset(source, "g", "t", 0);
  const producer = await transactionalAt(source, "job");
  await succeeds(() => producer.commitOffset("g", "t", 0, 1));
  await succeeds(() => producer.commitOffset("g", "u", 0, 1));
  await succeeds(() => producer.commitOffset("new", "t", 0, 1));
  await assertImportFails(
    /the group g has offsets of t in an open transaction[^]*g has offsets of u[^]*new has offsets/,
    ends,
  );
});

Deno.test("Without open transactions, import-kafka does not fetch every partition's offset for every group", async () => {
  await using source = await WireBroker.start({}, withHealth);
  using folder = temporaryFolder();
  const groups = 50;
  const partitions = 200;
  await source.createTopic("t", {}, partitions);
  for (let at = 0; at < groups; at++) await commitOffset(source, `g${at}`, "t", 0);
  const sentBytes = async () => (await scrape(source.broker.healthPort)).kaas_network_sent_bytes_total;
  const ends = { port: source.port, folder: folder.path };
  // The first run may repeat requests while the partitions open.
  await imported(ends, "--dry-run");
  const before = await sentBytes();
  await imported(ends, "--dry-run");
  const bytes = await sentBytes() - before;
  // OffsetFetch answers with 20 bytes for each partition, and a dry run observes the source twice.
  assert.ok(bytes < 2 * 20 * groups * partitions, `${bytes} bytes`);
});

importTest("A cut-over fails if a share group would skip its backlog", {}, async ({ source, target, ends }) => {
  await source.createTopic("t");
  await write(source, "t", "ab");
  await new Queue(() => source.client).begin(-1);
  const command = "configs alter --group q --set share.auto.offset.reset=earliest";
  await admin(command, source);
  await assertImportFails(new RegExp(`q has no start offset in t/0.*${command}`), ends);
  await admin(command, target);
  await imported(ends);
});

importTest("import-kafka --dry-run can check a topic imported by kaas 0.3.0", {}, async ({ source, target, ends }) => {
  await source.createTopic("t");
  await commitOffset(source, "g", "t", 0);
  await imported(ends, "--sample");
  using client = clientAt(target.port);
  const [{ topicId }] = (await client.metadata(["t"])).topics;
  const file = publicationFile(realDisk, `${target.folder}/.import@kaas/topics/t`, topicId);
  const { origin, endOffsets } = (await file.readOrThrow())!;
  await file.write(unfenced(realDisk), { origin, endOffsets, isFinal: false });
  await assertImportFails(/as a sample, or with --force/, ends, "--dry-run");
  await file.write(unfenced(realDisk), { origin, endOffsets, isFinal: true });
  assert.match(await imported(ends, "--dry-run"), /Not compared: the groups of t/);
});

importTest(
  "import-kafka copies share group start offsets into a running or a stopped cluster",
  {},
  async (world) => {
    const { source, target, ends } = world;
    for (const name of ["a", "b", "c"]) {
      await source.createTopic(name);
      await write(source, name, "vwxyz");
      await new Queue(() => source.client, name).begin(2);
    }
    await target.createTopic("own");
    await commitOffset(target, "q", "own", 0);
    await assertImportFails(/the group q is a share group on only one side/, ends, "--force");
    await admin("groups delete q", target);
    await target.restart(async () => void await imported(ends, "--topics a,b"));
    await imported(ends);
    using client = clientAt(target.port);
    const positions = (await sharePositions(client, "q")).map(({ topic, offset }) => `${topic} ${offset}`);
    assert.deepEqual(positions.sort(), ["a 2", "b 2", "c 2"]);
    const { out } = await run(`consume a --share-group q -n 3 --bootstrap 127.0.0.1:${target.port}`.split(" "));
    assert.equal(out, "x\ny\nz\n");
  },
);

importTest(
  "A cut-over and a sample warn of missing schemas, and reserve their IDs",
  {},
  async (world) => {
    const { source, target, ends } = world;
    for (const name of ["_schemas", "a", "b"]) await source.createTopic(name);
    const registerAtSource = async (id: number) => {
      const version = { subject: `s${id}`, version: 1, id, schema: `{"type":"fixed","name":"f","size":${id}}` };
      const key = JSON.stringify({ keytype: "SCHEMA", subject: version.subject, version: 1, magic: 1 });
      await source.append("_schemas", { records: [{ key, value: JSON.stringify(version) }] });
      return version;
    };
    const newIdOf = async (schema: string) => {
      using client = clientAt(target.port);
      const path = `/subjects/${schema}/versions`;
      return (await RegistryClient.of(client).call<{ id: number }>("POST", path, { schema: `"${schema}"` })).id;
    };
    const from = [await registerAtSource(7)];
    const lacking = /Warning: kaas lacks 1 schema of the source, such as ID 7 .*kaas schemas import/;
    await target.restart(async () => assert.match(await imported(ends, "--topics a"), lacking));
    assert.equal(await newIdOf("int"), 8);
    from.push(await registerAtSource(20));
    await imported(ends, "--topics b --sample");
    assert.equal(await newIdOf("long"), 21);
    const check = () => imported(ends, "--topics a --dry-run");
    assert.match(await check(), /lacks 2 schemas/);
    using client = clientAt(target.port);
    await copyRegistry({ from, to: RegistryClient.of(client) });
    assert.doesNotMatch(await check(), /Warning/);

    await write(source, "_schemas", "x");
    await registerAtSource(30);
    assert.match(await imported(ends, "--topics b --sample"), /lacks 1 schema[^]*1 record of an unknown format/);
    assert.equal(await newIdOf("float"), 31);
    assert.doesNotMatch(await check(), /another schema/);
    await registerAtSource(31);
    assert.match(await check(), /Warning: ID 31 of s31 is another schema in kaas/);
  },
);

importTest("A sample is refused if its records have an ID that is another schema in kaas", {}, async (world) => {
  const { source, target, ends } = world;
  for (const [broker, type] of [[source, "int"], [target, "long"]] as const) {
    using client = clientAt(broker.port);
    await RegistryClient.of(client).call("POST", `/subjects/${type}-value/versions`, { schema: `"${type}"` });
  }
  for (const [name, value] of [["payments", Uint8Array.of(0, 0, 0, 0, 1, 2)], ["plain", "text"]] as const) {
    await source.createTopic(name);
    await source.append(name, { records: [{ value }] });
  }
  await assertImportFails(/payments have schema 1, which is another schema/, ends, "--topics payments --sample");
  await imported(ends, "--topics plain --sample");
  await imported(ends, "--topics payments --sample --force");
});

importTest(
  "An import of named topics only warns of unauthorized groups, and still reports active producers",
  { source: secured },
  async (world) => {
    const { source, target } = world;
    for (const name of ["team", "busy", "other"]) await source.createTopic(name);
    for (const name of ["team", "other"]) await commitOffset(source, name, name, 0);
    await new LooseClient(source.client).grant(
      { name: "team", operation: "All" },
      { name: "busy", operation: "All" },
      { type: "group", name: "team" },
      { type: "cluster", operation: "Describe" },
    );
    const asTeam = (flags: string) => asAlice(world, `${flags} --no-acls --no-quotas`);
    assert.match(await imported(...asTeam("--topics team")), /Warning: .* Describe on the group other/);
    assert.deepEqual(await groupOffsetsAt(target.port), ["team team/0 0 m"]);
    const check = () => imported(...asTeam("--topics team --dry-run"));
    assert.match(await check(), /shows no topic _schemas/);
    await source.createTopic("_schemas");
    assert.match(await check(), /Warning: .* Read on _schemas/);
    await using _writer = keepDoing(() => write(source, "busy", "b"));
    await assertImportFails(/busy is still being written[^]*on the group other/, ...asTeam("--exclude other"));
    assert.match((await tryImport(...asTeam("--topics busy --force"))).out, /Warning: busy is still being written/);
  },
);

importTest("Topics from a secured source require a target that enforces ACLs", { source: secured }, async (world) => {
  const { source, target, ends } = world;
  await source.createTopic("t");
  await commitOffset(source, "g", "t", 0);
  for (const flags of ["--dry-run", "--force", "--sample"]) {
    await assertImportFails(/kaas enforces no ACLs/, ends, flags);
  }
  await target.restart(async () => {
    assert.match(await imported(ends), /only for super users.*: topic t, group g\.[^]*kaas broker --data \S+ --secure/);
    await assert.rejects(refuseIfSecured(BrokerConfig.of(), target.folder), /imported from a secured cluster/);
  });
});

importTest("import-kafka reports topics and groups that allow.everyone.if.no.acl.found would expose", {
  source: { ...secured, "authorizer.class.name": "" },
  target: { ...secured, "allow.everyone.if.no.acl.found": true },
}, async (world) => {
  const { source, target } = world;
  await source.createTopic("t");
  await commitOffset(source, "g", "t", 0);
  const opened = /the topic t has no ACL, so allow.everyone.*\n.*the group g has no ACL/;
  await assertImportFails(opened, ...asAlice(world));
  assert.deepEqual(await topicsAt(target.port), []);
  assert.match(await imported(...asAlice(world, "--sample")), opened);
  await source.createTopic("u");
  const said = await imported(...asAlice(world, "--topics u --no-acls"));
  assert.match(said, /Warning: .*the topic u has no ACL, so allow.everyone/);
});

importTest("A cut-over from a SASL source without ACLs warns of the target's prefixed and wildcard ACLs", {
  source: { ...secured, "authorizer.class.name": "" },
  target: withoutSuperUsers,
}, async (world) => {
  const { source, target } = world;
  await source.createTopic("team-a");
  await source.createTopic("other");
  await commitOffset(source, "g", "team-a", 0);
  for (const rule of ["eve --topic team- --prefix", "eve --group *", "alice --topic other"]) {
    await adminOn(target, `acls allow ${rule} --operation Read`);
  }
  assert.doesNotMatch(await imported(...asAlice(world, "--topics other")), /Warning: .*ACL/);
  for (const flags of ["--topics team-a --dry-run --no-acls", ""]) {
    const said = await imported(...asAlice(world, flags));
    assert.match(said, /Warning: .*Allow User:eve Read on topic team-a/);
    assert.match(said, /Warning: .*Allow User:eve Read on group g/);
  }
});

const bothSecured = { source: secured, target: secured };

importTest("A running cluster cannot restart unsecured after a secured import", bothSecured, async (world) => {
  const { source, target, ends } = world;
  await source.createTopic("t");
  await imported(ends);
  await assert.rejects(refuseIfSecured(BrokerConfig.of(), target.folder), /imported from a secured cluster/);
});

importTest("A cut-over from a secured source fails if any broker enforces no ACLs", bothSecured, async (world) => {
  const { source, target, ends, cleanup } = world;
  await source.createTopic("t");
  const inTrial = { ...secured, "authorizer.trial.enable": true, "log.dir": target.folder, "node.id": 7 };
  cleanup.use(await WireBroker.start(inTrial));
  await until(async () => (await admin("brokers list", target)).length === 2, "two brokers");
  await assertImportFails(/kaas enforces no ACLs on broker 7/, ends, "--force");
});

importTest("A cut-over fails if a target broker's configs cannot be read", bothSecured, async (world) => {
  const { source, target, ends, cleanup } = world;
  await source.createTopic("t");
  cleanup.use(await WireBroker.start({ "listeners": ["OTHER://127.0.0.1:0"], "log.dir": target.folder, "node.id": 7 }));
  await until(async () => (await admin("brokers list", target)).length === 2, "two brokers");
  await assertImportFails(/broker \d is down, or is not advertised on this listener/, ends, "--timeout 6");
  assert.equal(existsSync(`${target.folder}/t`), false);
});

importTest("A cut-over stops waiting for a paused target broker once that counts as down", {}, async (world) => {
  const { source, target, ends, cleanup } = world;
  await source.createTopic("t");
  const other = await startBroker({ dataFolder: target.folder, settings: { "node.id": "7" } });
  cleanup.defer(() => other.kill());
  await until(async () => (await admin("brokers list", target)).length === 2, "two brokers");
  Deno.kill(other.pid(), "SIGSTOP");
  const cutOver = imported(ends, "--timeout 3600");
  await until(() => existsSync(`${target.folder}/t`), "the publication", 120_000);
  await cutOver;
});

/** Lets all users use the topic `t`, and alice import it. */
async function openToAllUsers(source: WireBroker): Promise<void> {
  await source.createTopic("t");
  await new LooseClient(source.client).grant(
    { principal: "User:*", name: "t", operation: "All" },
    { type: "cluster", operation: "All" },
  );
}

importTest("A cut-over fails if an imported User:* ACL would admit unauthenticated clients", {
  source: secured,
  target: withoutSuperUsers,
}, async (world) => {
  const { source, target } = world;
  await openToAllUsers(source);
  await admin("acls allow * --topic tmp- --prefix --operation Create", source);
  const opened = /without a login .* listener PLAINTEXT .*Allow User:\* All on topic t/;
  await assertImportFails(opened, ...asAlice(world, "--topics t"));
  await adminOn(target, "acls deny ANONYMOUS --operation All --topic t");
  await assertImportFails(/without a login .*Allow User:\* Create on topic.* tmp-/, ...asAlice(world));
  await imported(...asAlice(world, "--topics t"));
  await imported(...asAlice(world, "--topics t --dry-run"));
  await adminOn(target, "acls remove ANONYMOUS --deny --operation All --topic t");
  await assertImportFails(opened, ...asAlice(world, "--topics t --dry-run"));
});

importTest("A cut-over fails if User:ANONYMOUS is a super user, despite a Deny ACL", bothSecured, async (world) => {
  await openToAllUsers(world.source);
  await admin("acls deny ANONYMOUS --operation All --topic t", world.target);
  await assertImportFails(/listener PLAINTEXT .*, where User:ANONYMOUS is a super user/, ...asAlice(world));
});

importTest("import-kafka judges whether a listener authenticates by its per-listener ssl.client.auth", {
  source: secured,
  target: { ...withoutSuperUsers, listeners: ["SASL_PLAINTEXT://127.0.0.1:0"] },
  ignore: !hasOpenssl(),
}, async (world) => {
  const { source, target, cleanup } = world;
  await openToAllUsers(source);
  const pki = cleanup.use(new Pki());
  const withTls = (nodeId: number, ofBroker: string, ofListener: string) => {
    const settings = {
      ...withoutSuperUsers,
      "node.id": nodeId,
      "log.dir": target.folder,
      "listeners": ["SASL_PLAINTEXT://127.0.0.1:0", "SSL://127.0.0.1:0"],
      "ssl.keystore.location": pki.path("broker.pem"),
      "ssl.truststore.location": pki.path("ca.crt"),
      "ssl.client.auth": ofBroker,
      "listener.name.ssl.ssl.client.auth": ofListener,
    };
    return WireBroker.start(settings);
  };
  const join = async (broker: WireBroker) => {
    const isListed = ({ nodeId }: { nodeId: number }) => nodeId === broker.broker.nodeId;
    cleanup.use(broker);
    await until(async () => (await adminOn(target, "brokers list")).some(isListed), "the broker to join");
  };
  await join(await withTls(7, "none", "required"));
  await imported(...asAlice(world, "--dry-run"));
  await join(await withTls(8, "required", "none"));
  await assertImportFails(/without a login may reach the listener SSL of kaas's broker 8/, ...asAlice(world));
});

importTest("A cut-over fails if a Deny ACL at the target would lock out a source user", bothSecured, async (world) => {
  const { source, target, ends } = world;
  for (const name of ["team-a", "team-b", "team-c"]) await source.createTopic(name);
  await new LooseClient(source.client).grant({ name: "team-", patternType: "prefix" });
  for (const rule of ["eve --topic *", "alice --topic team-b", "* --topic team-c"]) {
    await admin(`acls deny ${rule} --operation Read`, target);
  }
  await imported(ends, "--topics team-a");
  await assertImportFails(/Deny User:alice Read on topic team-b\n.*Deny User:\* Read on topic team-c/, ends);
});

importTest("An import error that starts with 'kaas' does not become 'npx kaas'", bothSecured, async (world) => {
  const { source, target } = world;
  await source.createTopic("t");
  await source.createTopic("u");
  await imported(world.ends, "--topics t");
  await admin("acls deny eve --topic t --operation Read", source);
  const args = ["import-kafka", "--from", `127.0.0.1:${source.port}`, "--data", target.folder, "--topics", "t,u"];
  assert.match((await run(args, { invocation: "npx kaas" })).err, /^ +- kaas lacks a denial/m);
});

importTest("A cut-over warns if an existing group's ACLs expose imported offsets", bothSecured, async (world) => {
  const { source, target, ends } = world;
  await source.createTopic("t");
  await commitOffset(source, "g", "t", 0);
  await target.createTopic("own");
  await commitOffset(target, "g", "own", 0);
  await new LooseClient(target.client).grant({ principal: "User:eve", type: "group", name: "g" });
  assert.match(await imported(ends), /Warning: .*Allow User:eve Read on group g/);
});

importTest("A second cut-over adds no literal ACL under an imported prefixed ACL", bothSecured, async (world) => {
  const { source, target, ends } = world;
  await new LooseClient(source.client).grant({ name: "team-", patternType: "prefix" });
  for (const name of ["team-a", "team-b"]) {
    await source.createTopic(name);
    await imported(ends);
    assert.deepEqual(await aclsAt(target), await aclsAt(source));
  }
});

importTest("import-kafka --sample adds no ACL, and reports extra access at the target", bothSecured, async (world) => {
  const { source, target, ends } = world;
  await source.createTopic("t");
  await commitOffset(source, "g", "t", 0);
  await admin("acls allow bob --read --topic t", source);
  await new LooseClient(target.client).grant(
    { principal: "User:eve", name: "*" },
    { principal: "User:eve", type: "group", name: "*" },
  );
  const before = await aclsAt(target);
  const said = await imported(ends, "--sample");
  assert.match(said, /grants what the source does not: Allow User:eve Read on topic t/);
  assert.match(said, /grants what the source does not: Allow User:eve Read on group g/);
  assert.deepEqual(await aclsAt(target), before);
});

importTest("import-kafka prints, but does not apply, ACLs and quotas that would affect other topics", {
  source: secured,
  target: secured,
}, async ({ source, target, ends }) => {
  await source.createTopic("clicks");
  await target.createTopic("salaries");
  await commitOffset(source, "g", "clicks", 0);
  await new LooseClient(source.client).grant(
    { principal: "User:*", name: "*" },
    { principal: "User:eve", name: "secret-", patternType: "prefix", permission: "Deny" },
    { principal: "User:bob", type: "group", name: "*" },
    { principal: "User:bob", type: "cluster", operation: "All" },
  );
  await admin("quotas alter --user * --set producer_byte_rate=1000000", source);
  const said = await imported(ends, "--topics clicks");
  const added = ["Allow User:* Read on topic clicks", "Allow User:bob Read on group g"];
  assert.deepEqual([await aclsAt(target), await admin("quotas list", target)], [added, []]);

  for (const [, command] of said.matchAll(/^ {2}kaas (.*)/gm)) await admin(command.replaceAll("'", ""), target);
  assert.deepEqual(await aclsAt(target), [...added, ...await aclsAt(source)].sort());
  assert.deepEqual(await admin("quotas list", target), await admin("quotas list", source));
  assert.doesNotMatch(await imported(ends, "--dry-run"), /Not imported/);

  await admin("acls allow carol --write --topic *", target);
  await admin("acls deny dave --read --topic *", source);
  const gains = /Allow User:carol Write on topic clicks[^]*lacks a denial .* User:dave Read on topic clicks/;
  await assertImportFails(gains, ends, "--dry-run");

  await source.createTopic("views");
  await admin("acls allow eve --write --topic views", target);
  assert.match(await imported(ends, "--topics views"), /Warning: .*Allow User:eve Write on topic views/);
});

importTest("import-kafka --dry-run reports differing configs, and groups that would miss records", {
  source: { "auto.create.topics.enable": false },
}, async ({ source, ends }) => {
  await source.createTopic("t", { "retention.ms": "86400000" });
  const records = [48, 0].map((hours) => ({ value: "v", timestamp: Date.now() - hours * 3_600_000 }));
  await source.append("t", { records });
  await commitOffset(source, "slow", "t", 0);
  await commitOffset(source, "quick", "t", 1);
  await admin("configs alter --group slow --set consumer.session.timeout.ms=50000", source);
  const { out } = await tryImport(ends, "--dry-run --since 2h");
  assert.match(out, /auto.create.topics.enable of the brokers is false at the source, and true in kaas/);
  assert.match(out, /kaas configs alter --group slow --set consumer.session.timeout.ms=50000/);
  assert.match(out, /Problem: the group slow has yet to read records of t that --since leaves out/);
  assert.doesNotMatch(out, /quick/);
});

importTest("The import names a listener's limit at the source, which kaas cannot enforce", {}, async (world) => {
  // The source describes what an earlier version has stored, as Kafka describes its own dynamic settings.
  const settings = { "listener.name.a.max.connections": "1", "listener.name.a.num.network.threads": "1" };
  const folder = `${world.source.folder}/__cluster/configs`;
  await Deno.mkdir(folder, { recursive: true });
  await Deno.writeTextFile(`${folder}/new`, JSON.stringify({ version: 1, settings }));
  await Deno.rename(`${folder}/new`, `${folder}/brokers.json`);
  await world.source.createTopic("t");
  const notes = async () => (await tryImport(world.ends, "--dry-run")).out;
  await until(async () => /Not imported: listener.name.a.max.connections/.test(await notes()), "the note");
  assert.doesNotMatch(await notes(), /num.network.threads/);
});
