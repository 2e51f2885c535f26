/**
 * Three brokers run exactly-once transfers, and a standby takes over. All are processes, and the object store is real.
 */

import assert from "node:assert/strict";
import { admin } from "../processes/admin.ts";
import { kaasCommand, startBroker, until } from "../processes/broker_process.ts";
import { freePort } from "../processes/ports.ts";
import { S3Server } from "../processes/s3_server.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { ACCOUNTS, bank } from "./bank.ts";
import { archived } from "./support.ts";

const TELLERS = [0, 1, 2];

export async function loseSite({ url: bucket, environment }: S3Server, fate: "destroyed" | "alive"): Promise<void> {
  using volumes = temporaryFolder();
  await using cleanup = new AsyncDisposableStack();
  const url = `${bucket}/${fate}`;
  const first = `${volumes.path}/first`;
  const second = `${volumes.path}/second`;
  const start = async (dataFolder: string, settings = {}) =>
    cleanup.adopt(await startBroker({ dataFolder, environment, settings }), (broker) => broker.stop());
  const often = { "backup.url": url, "backup.interval.ms": "100", "backup.base.interval.ms": "3000" };
  const brokers = await Promise.all([0, 1, 2].map((id) => start(first, { ...often, "node.id": `${id}` })));
  await admin(`topics create orders --partitions ${TELLERS.length}`, brokers[0]);
  await admin(`topics create accounts --partitions ${ACCOUNTS} --config segment.bytes=5000`, brokers[0]);
  await archived(brokers[0]);

  /** When each transfer was acknowledged. */
  const times = TELLERS.map((): number[] => []);
  const old = bank(brokers, cleanup, 10);
  const working = Promise.allSettled(TELLERS.map((at) =>
    old.teller(at, (done) => {
      if (done > times[at].length) times[at].push(Date.now());
      return true;
    })
  ));
  const port = freePort();
  const page = (path: string) =>
    fetch(`http://127.0.0.1:${port}/${path}`).then((response) => response.text(), () => "");
  const startStandby = async () => {
    const [program, ...args] = [
      ...kaasCommand().slice(0, -1),
      "standby",
      url,
      `--data=${second}`,
      "--interval=200ms",
      `--health-listen=127.0.0.1:${port}`,
    ];
    const child = cleanup.use(new Deno.Command(program, { args, env: environment, stdout: "null" }).spawn());
    await until(async () => (await page("healthz")).includes('"healthy":true'), "the standby");
    return child;
  };
  const killed = await startStandby();
  killed.kill("SIGKILL");
  await killed.status;
  const standby = await startStandby();
  assert.match(await page("metrics"), /^kaas_standby_point_timestamp_seconds \d/m);
  await until(() => times.every(({ length }) => length >= 10), "transfers");
  await archived(brokers[0]);

  if (fate === "destroyed") {
    await Promise.all(brokers.map((broker) => broker.kill()));
    await Deno.remove(first, { recursive: true });
  }
  const wait = fate === "alive" ? " --wait 1m" : "";
  const { takenMs, isLossless } = await admin(`promote --data ${second} --yes${wait}`, { environment });
  assert.equal(isLossless, fate === "alive");
  const broker = await start(second);
  assert.equal((await standby.status).code, 0);
  await working;

  const promoted = bank([broker], cleanup);
  const ranges = await Promise.all(TELLERS.map((at) => promoted.teller(at, (done) => done < ACCOUNTS)));
  const bookings = await promoted.bookings(ranges.reduce((sum, { end }) => sum + 2 * end, 0));
  for (const [order, pair] of Map.groupBy(bookings.values(), ({ order }) => order)) {
    assert.deepEqual([pair.length, pair[0].amount + pair[1]?.amount], [2, 0], order);
  }
  for (const [at, { first: kept }] of ranges.entries()) {
    const least = times[at].filter((ms) => ms < takenMs).length;
    assert.ok(kept >= Math.max(least, 10), `teller ${at} has ${kept} of ${least} transfers`);
  }
  await admin("backup run", broker);
  await admin("backup verify", broker);
  if (fate === "destroyed") return;

  await until(
    () => brokers.every((one) => one.logs().includes("another site has been promoted; see")),
    "the old site to stop",
  );
  await Promise.all(brokers.map((one) => one.kill()));
  assert.deepEqual((await admin(`diverged --data ${first}`, { environment })).partitions, []);
  for (const [at, { first: kept }] of ranges.entries()) assert.ok(kept >= times[at].length, `teller ${at}`);
}
