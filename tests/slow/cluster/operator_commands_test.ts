/** What an operator does over the network: profiles, quotas, measuring, draining, and judging the cluster. */

import assert from "node:assert/strict";
import type { HealthReason } from "../../../lib/admin/operations/health.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const settings = { "log.retention.ms": "3d", "ssl.key.password": "cheddar", "broker.session.timeout.ms": "6s" };

clusterTest("Admin commands work with a profile during a drain and the loss of the controller", {
  brokerCount: 3,
  settings,
}, async ({ brokers }) => {
  using temporary = temporaryFolder();
  const home = temporary.path;
  const kaas = (line: string) =>
    run(line.split(" "), { environment: { HOME: home }, nextStopSignal: () => new Promise(() => {}) });
  const says = async (line: string) => {
    const { code, out, err } = await kaas(line);
    assert.equal(code, 0, `${line}: ${err}`);
    return out;
  };
  /** Waits for these reasons. On a busy machine, the volume gives further ones. */
  const judges = (code: number, ...texts: string[]) =>
    until(
      async () => {
        const ran = await kaas("health --json");
        const all: HealthReason[] = JSON.parse(ran.out).reasons;
        const reasons = all.filter(({ check }) => check !== "volume" && check !== "session");
        return reasons.map(({ text }) => text).join() === texts.join() &&
          ran.code === Math.max(code, Number(reasons.length < all.length));
      },
      `the reasons ${texts}`,
      60_000,
    );

  await says(`profile create tls -b ${brokers[1].bootstrap} --tls --use`);
  assert.equal((await kaas("topics list --timeout 500ms")).code, 1);
  await says(`topics list -b ${brokers[1].bootstrap}`);
  await says(`profile create test -b ${brokers[1].bootstrap}`);
  await says("--profile test topic create orders -p 6 -c segment.bytes=2MiB");
  await says("profile use test");
  await says("profile delete tls");
  assert.match(await says("profile list"), /BOOTSTRAP\ntest +yes +\S+\n$/);
  assert.equal(Deno.statSync(`${home}/.config/kaas/test.properties`).mode! & 0o077, 0);
  assert.match((await kaas("topics list --profile tls")).err, /there is no profile tls, only test/);

  assert.equal((await kaas("topics alter orders --config segment.ms=1h -p 2")).code, 1);
  await says("topics alter orders --config retention.ms=7d");
  await until(
    async () => (await says("topics describe orders")).includes("retention.ms=604800000\n  segment.bytes=2097152\n\n"),
    "the settings",
  );
  assert.match(
    await says("quotas alter --user * --client-id a --set producer_byte_rate=1MB/s"),
    /\n\* +a +- +producer_byte_rate +1000000\n/,
  );
  await says("quotas alter --user * --client-id a --delete producer_byte_rate");
  assert.match(await says("quotas alter --user User:alice --set producer_byte_rate=1"), /^alice /m);
  await says("quotas alter --user alice --delete producer_byte_rate");
  assert.equal(await says("quotas list --json"), "[]\n");

  const { tests: [single, batches, read], syncs } = JSON.parse(
    await says("perf --duration 100ms --max-size 2MiB --json"),
  );
  assert.equal(read.records, 6 + single.records + batches.records);
  assert.ok(syncs[0].medianMs > 0);
  const keyed = JSON.parse(await says("perf --duration 100ms --rate 500 --partitions 10 --json")).tests;
  assert.deepEqual([keyed[0].records, keyed[1].records], [50, 10 + 50]);
  await until(
    async () => !(await says("topics list") + await says("topics deleted")).includes("perf"),
    "its topic to go",
  );

  await judges(0);
  await Deno.writeTextFile(`${home}/bundle.json`, "an earlier bundle", { mode: 0o644 });
  await kaas(`health --bundle ${home}/bundle.json`);
  assert.equal(Deno.statSync(`${home}/bundle.json`).mode! & 0o077, 0);
  const bundle = await Deno.readTextFile(`${home}/bundle.json`);
  for (
    const part of ['"log.retention.ms": "259200000"', '"ssl.key.password": null', "kaas_session_valid 1", "2097152"]
  ) {
    assert.ok(bundle.includes(part), part);
  }
  assert.doesNotMatch(bundle, /cheddar|"error":/);
  assert.match(await says("partitions orders --states"), /\norders +0 .*Z/);

  assert.match((await kaas("drain 77 --status")).err, /no broker 77 has ever registered/);
  assert.match(await says("drain 2 --timeout 2m"), /^broker 2 is drained/);
  await says("rebalance --by load");
  assert.match(await says("rebalance --dry-run"), /^by load/);
  await judges(0, "broker 2 is drained");
  assert.equal((await kaas("forget 2")).code, 1);

  await brokers[0].kill();
  await judges(1, "broker 0 is down; if it is gone for good, run kaas forget 0", "broker 2 is drained");
  assert.match(await says("brokers"), /0 +down .*\n +1 +up .*\n +2 +drained /);
  assert.match((await kaas("drain 1")).err, /no other live broker/);
  await until(() => brokers[1].logs().includes('"broker is down","broker":0'), "the same word in the log");
  await says("forget 0");
  await judges(0, "broker 2 is drained");
  const nobody = await kaas(`health -b ${brokers[0].bootstrap}`);
  assert.deepEqual([nobody.code, nobody.out.split("\n")[0]], [3, "The cluster is unavailable."]);
});
