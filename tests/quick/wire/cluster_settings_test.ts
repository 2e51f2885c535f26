/** What decides the fate of records belongs to the cluster, and a wrong clock decides nothing. */

import assert from "node:assert/strict";
import { GuardedClock } from "../../../lib/base/guarded_clock.ts";
import { createLogger } from "../../../lib/base/observability/logger.ts";
import { startBroker } from "../../../lib/broker/start_broker.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { batchOf, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const DAY_MS = 86_400_000;
const PARTITIONS = [0, 1, 2, 3];

async function start(folder: string, nodeId: number, settings = {}, clock = steadyClock) {
  let internals;
  const config = BrokerConfig.of({
    "log.dir": folder,
    "node.id": nodeId,
    "listeners": ["PLAINTEXT://127.0.0.1:0"],
    "log.dir.ballast.bytes": 0,
    ...settings,
  });
  const warnings = [];
  const logger = createLogger({ level: "warn", format: "text", clock, write: (line) => warnings.push(line) });
  const running = await startBroker(config, logger, {
    clock,
    instruments: { coordinatorClock: clock, wrap: (handler) => handler, attach: (attached) => internals = attached },
  });
  const { broker, maintainLogs } = internals;
  return {
    broker,
    maintainLogs,
    warnings() {
      logger.flush();
      return warnings.join("");
    },
    port: running.listeners[0].port,
    // A busy machine makes the volume slow.
    problems: () =>
      broker.health.summary(true).problems.map(({ text }) => text).filter((text) => !/ is slow: /.test(text)).join(
        "\n",
      ),
    [Symbol.asyncDispose]: () => running.stop(),
  };
}

async function fill({ port }, ageMs: number) {
  const wire = new WireClient(await RawClient.connect(port));
  await wire.createTopic("t", {}, PARTITIONS.length);
  for (const partition of PARTITIONS) {
    await wire.append("t", batchOf(["a"], { timestamp: Date.now() - ageMs }), { partition });
  }
  wire.client.close();
}

/** Lets every broker delete what it would, and counts the rest. */
async function recordsLeft(...nodes) {
  const leads = ({ broker }) => PARTITIONS.some((index) => broker.partitions.get("t", index) !== undefined);
  await until(() => nodes.every(leads), "each broker to lead a partition");
  const count = async () => {
    const { code, out, err } = await run(["consume", "t", "--bootstrap", `127.0.0.1:${nodes[0].port}`]);
    assert.equal(code, 0, err);
    return out.split("\n").length - 1;
  };
  await count();
  for (const node of nodes) await node.maintainLogs();
  return await count();
}

for (const second of [{}, { "log.retention.hours": 168 }, { "log.retention.ms": 1000, "log.retention.bytes": 1 }]) {
  Deno.test(`A second broker with ${JSON.stringify(second)} deletes nothing that the first keeps`, async () => {
    using folder = temporaryFolder();
    await using first = await start(folder.path, 0, { "log.retention.hours": -1 });
    await fill(first, 30 * DAY_MS);
    await using other = await start(folder.path, 1, second);
    assert.equal(await recordsLeft(first, other), 4);
    assert.equal(first.problems(), "");
    assert.match(other.problems(), Object.keys(second).length > 0 ? /log.retention.ms is -1, and not/ : /^$/);
  });
}

Deno.test("A second broker deletes nothing that a dynamic setting of the first alone keeps", async () => {
  using folder = temporaryFolder();
  await using first = await start(folder.path, 0);
  await adminText("configs alter --broker 0 --set log.retention.ms=-1", first);
  await fill(first, 30 * DAY_MS);
  await using other = await start(folder.path, 1);
  assert.equal(await recordsLeft(first, other), 4);
});

Deno.test("A restart without the retention keeps the records, and one with a shorter retention deletes them", async () => {
  using folder = temporaryFolder();
  {
    await using node = await start(folder.path, 0, { "log.retention.minutes": 60 * 24 * 365 });
    await fill(node, 30 * DAY_MS);
  }
  {
    await using node = await start(folder.path, 0);
    assert.equal(await recordsLeft(node), 4);
    assert.doesNotMatch(node.warnings(), /keeps less/);
  }
  await using node = await start(folder.path, 0, { "log.retention.hours": 24 });
  assert.match(node.warnings(), /keeps less.*setting=log.retention.ms from=31536000000 to=86400000/);
  assert.equal(await recordsLeft(node), 0);
});

for (const trial of [{ "log.retention.ms": 3000 }, { "log.retention.minutes": 1 }, { "log.retention.bytes": 1 }]) {
  Deno.test(`A trial with ${JSON.stringify(trial)} ends with its flag`, async () => {
    using folder = temporaryFolder();
    await (await start(folder.path, 0, trial))[Symbol.asyncDispose]();
    await using node = await start(folder.path, 0);
    await fill(node, DAY_MS);
    assert.equal(await recordsLeft(node), 4);
  });
}

Deno.test("A broker with a short retention deletes nothing that a second one keeps by default", async () => {
  using folder = temporaryFolder();
  await using first = await start(folder.path, 0, { "log.retention.hours": 1 });
  await fill(first, DAY_MS);
  await using other = await start(folder.path, 1);
  assert.equal(await recordsLeft(first, other), 4);
  assert.match(first.problems(), /log.retention.ms is 604800000, and not 3600000/);
});

Deno.test("A shorter retention takes effect when the last broker restarts with it", async () => {
  using folder = temporaryFolder();
  await using cleanup = new AsyncDisposableStack();
  const nodes = [cleanup.use(await start(folder.path, 0, { "log.retention.ms": -1 }))];
  await fill(nodes[0], 30 * DAY_MS);
  nodes.push(cleanup.use(await start(folder.path, 1)));
  for (const [nodeId, left] of [[0, 4], [1, 0]]) {
    await nodes[nodeId][Symbol.asyncDispose]();
    nodes[nodeId] = cleanup.use(await start(folder.path, nodeId, { "log.retention.hours": 24 }));
    if (left === 0) await until(() => nodes.every((node) => node.problems() === ""), "the brokers to agree");
    assert.equal(await recordsLeft(...nodes), left);
  }
});

Deno.test("A restart without backup.url goes on with the backups, until backup.url=none", async () => {
  using folder = temporaryFolder();
  using store = temporaryFolder();
  const url = store.url;
  const codes = [];
  for (const settings of [{ "backup.url": url }, {}, { "backup.url": "none" }, {}]) {
    await using node = await start(folder.path, 0, settings);
    codes.push((await tryAdmin("backup run", node)).code);
  }
  assert.deepEqual(codes, [0, 0, 1, 1]);
});

Deno.test("backup.url=none beside a broker that makes backups is reported, and remembered only when all have it", async () => {
  using folder = temporaryFolder();
  using store = temporaryFolder();
  const none = { "backup.url": "none" };
  {
    await using first = await start(folder.path, 0, { "backup.url": store.url });
    await using other = await start(folder.path, 1, none);
    const disagreement = /backup.url is none on broker 1, but broker 0 has one/;
    assert.match(other.warnings(), disagreement);
    const { code, out } = await tryAdmin("health", first);
    assert.match(out, disagreement);
    assert.equal(code, 1);
  }
  {
    await using node = await start(folder.path, 0);
    await adminText("backup run", node);
  }
  {
    await using node = await start(folder.path, 0, none);
    assert.match(node.warnings(), /keeps less.*setting=backup.url from=\S+ to=none/);
  }
  await using node = await start(folder.path, 0);
  assert.match((await tryAdmin("backup status", node)).out, /backup.url is none.*remembers/);
});

function skewedClock(skew: { ms: number; sleptMs: number }) {
  const clock = { ...steadyClock, wallMs: () => Date.now() + skew.ms + skew.sleptMs };
  return new GuardedClock(clock, () => performance.now() + skew.sleptMs);
}

Deno.test("A jump of the clock expires no records, but the machine's sleep counts", async () => {
  using folder = temporaryFolder();
  const skew = { ms: 0, sleptMs: 0 };
  await using node = await start(folder.path, 0, {}, skewedClock(skew));
  await fill(node, 0);
  skew.ms = 8 * DAY_MS;
  await node.broker.session.confirm();
  assert.equal(await recordsLeft(node), 4);
  assert.match(node.problems(), /the clock is 192.0 hours ahead of the time that has elapsed/);
  Object.assign(skew, { ms: 0, sleptMs: 8 * DAY_MS });
  assert.equal(await recordsLeft(node), 0);
  assert.doesNotMatch(node.problems(), /clock/);
});

Deno.test("After a virtual machine's sleep, new records expire on time, and older ones not early", async () => {
  using folder = temporaryFolder();
  const skew = { ms: 0, sleptMs: 0 };
  await using node = await start(folder.path, 0, { "log.retention.hours": 1 }, skewedClock(skew));
  await fill(node, 0);
  skew.ms = 14 * 3_600_000;
  await node.broker.session.confirm();
  const wire = new WireClient(await RawClient.connect(node.port));
  await wire.createTopic("new", { "retention.ms": "1" });
  await wire.append("new", batchOf(["a"], { timestamp: Date.now() + skew.ms }));
  wire.client.close();
  await until(async () => {
    await node.maintainLogs();
    return node.broker.partitions.get("new", 0).openLog.logStartOffset === 1;
  }, "the new record to expire");
  assert.equal(await recordsLeft(node), 4);
  assert.doesNotMatch(node.warnings(), /future/);
});

Deno.test("A broker whose clock is ahead of the volume's from its start expires nothing early", async () => {
  using folder = temporaryFolder();
  await using first = await start(folder.path, 0);
  await fill(first, 0);
  await adminText("topics create gone", first);
  await adminText("topics delete gone --yes", first);
  await using other = await start(folder.path, 1, {}, skewedClock({ ms: 8 * DAY_MS, sleptMs: 0 }));
  assert.equal(await recordsLeft(first, other), 4);
  assert.match(other.problems(), /ahead of the volume's clock/);
  await adminText("topics undelete gone", first);
});
