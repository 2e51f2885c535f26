/** Broker processes and a real S3 server: the drill for a lost volume, a failing object store, and credentials. */

import assert from "node:assert/strict";
import { mapLimited } from "../../../lib/base/async/map_limited.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { s3Store } from "../../../lib/storage/remote/s3_store.ts";
import { ACCOUNTS, bank } from "../../support/backup/bank.ts";
import { loseSite } from "../../support/backup/site_loss.ts";
import { assertRefused, tiered, untilLocalFrom, valuesOf, write } from "../../support/backup/support.ts";
import { fetchedValues, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { roleServices, S3Server, s3Tool } from "../../support/processes/s3_server.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const noKeys = {
  AWS_ACCESS_KEY_ID: "",
  AWS_PROFILE: "",
  AWS_CONFIG_FILE: "/dev/null",
  AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
};

Deno.test("Backups work on S3", { ignore: s3Tool("weed") === null || installedFolder("kcat") === null }, async (t) => {
  await using s3 = await S3Server.start();
  await t.step("a restore after a volume loss keeps transactions atomic with their offsets", () => drill(s3));
  await t.step("a standby takes over from three brokers that are destroyed", () => loseSite(s3, "destroyed"));
  await t.step("a standby takes over from three brokers that are still alive", () => loseSite(s3, "alive"));
  await t.step("credentials come from web identity, container and instance roles", () => roles(s3));
  await t.step({
    name: "each worker reaches the store and STS over HTTPS",
    ignore: !hasOpenssl(),
    fn: () => overTls(s3),
  });
  await t.step("listings span pages, and a wrong bucket or key is not taken for a missing object", () => requests(s3));
  await t.step("producers go on while the object store hangs or is dead", () => trouble(s3));
});

Deno.test("The S3 store percent-encodes object keys in the request path", async () => {
  const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
  await using server = Deno.serve(options, ({ url }) => new Response(new URL(url).pathname));
  const environment = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${server.addr.port}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "key",
  };
  const store = await s3Store("s3://bucket/env=prod", environment, { clock: systemClock, timeoutMs: 60_000 });
  assert.equal(new TextDecoder().decode(await store.get("data/a")), "/bucket/env%3Dprod/data/a");
});

Deno.test("The S3 store retries a small unanswered upload long before its timeout", async () => {
  const answered = Promise.withResolvers<Response>();
  let requests = 0;
  const options = { hostname: "127.0.0.1", port: 0, onListen() {} };
  await using server = Deno.serve(options, () => requests++ === 0 ? answered.promise : new Response());
  const environment = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${server.addr.port}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "key",
  };
  const store = await s3Store("s3://bucket", environment, { clock: systemClock, timeoutMs: 600_000 });
  await store.create("increments/a", new Uint8Array(100)).finally(() => answered.resolve(new Response()));
  assert.equal(requests, 2);
});

async function drill({ url, environment }: S3Server): Promise<void> {
  using volume = temporaryFolder();
  await using processes = new AsyncDisposableStack();
  const dataFolder = `${volume.path}/data`;
  const start = async (nodeId: number, more: Record<string, string> = {}) => {
    const settings = {
      "node.id": String(nodeId),
      "backup.url": `${url}/drill`,
      ...more,
    };
    return processes.adopt(await startBroker({ dataFolder, environment, settings }), (broker) => broker.stop());
  };
  const often = {
    "audit.log.level": "changes",
    "backup.interval.ms": "500",
    "backup.base.interval.ms": "1500",
    "remote.log.manager.task.interval.ms": "200",
  };
  const brokers = await Promise.all([start(0, often), start(1, often)]);
  await admin("topics create orders --partitions 2", brokers[0]);
  const settings = Object.entries({ ...tiered, "segment.bytes": 500 }).map((pair) => `--config ${pair.join("=")}`);
  await admin(`topics create accounts --partitions ${ACCOUNTS} ${settings.join(" ")}`, brokers[0]);

  await using clients = new AsyncDisposableStack();
  const old = bank(brokers, clients);
  const done = [0, 0];
  let isOpen = true;
  const working = Promise.all([0, 1].map((at) => old.teller(at, (count) => (done[at] = count, isOpen))));
  const isTiered = () => [...Deno.readDirSync(`${dataFolder}/accounts/0`)].some(({ name }) => name.endsWith(".remote"));
  await until(() => Math.min(...done) >= 20 && isTiered(), "transfers, and a tiered segment", 240_000);
  // The last backup is made in the middle of the work.
  await admin("configs alter --all-brokers --set backup.interval.ms=0", brokers[0]);
  const promised = [...done];
  const { id } = await admin("backup run", brokers[1]);
  isOpen = false;
  await working;
  const before = await old.bookings(2 * (done[0] + done[1]));
  await clients.disposeAsync();
  assert.match(brokers.map((broker) => broker.logs()).join(), /"backup made".*"audit":"change"/);
  await Promise.all(brokers.map((broker) => broker.kill()));
  await Deno.remove(dataFolder, { recursive: true });

  await admin(`restore ${url}/drill --backup ${id} --data ${dataFolder} --yes`, { environment });
  const broker = await start(0);
  const restored = bank([broker], processes);
  const ranges = await Promise.all([0, 1].map((at) => restored.teller(at, (count) => count < ACCOUNTS)));
  const after = await restored.bookings(2 * (ranges[0].end + ranges[1].end));
  const byOrder = Map.groupBy(after, ([, { order }]) => order);
  for (const [teller, { first, end }] of ranges.entries()) {
    assert.ok(first >= promised[teller], `teller ${teller} went back to ${first}`);
    for (let order = 0; order < end; order++) {
      const booked = byOrder.get(`${teller}/${order}`)!;
      assert.deepEqual(booked.map(([, { amount }]) => amount).sort(), [-order - 1, order + 1]);
      if (order < first) { for (const [place, booking] of booked) assert.deepEqual(before.get(place), booking); }
    }
  }

  // Without its coordinators, the topic alone has the same transactions.
  await admin(`topics clone accounts audit --from ${url}/drill --backup ${id}`, broker);
  await restored.bookings(2 * (ranges[0].first + ranges[1].first), "audit");
}

/** The broker has its usual permissions. */
async function roles({ url, endpoint }: S3Server): Promise<void> {
  await using aws = roleServices();
  const { ways, asked } = aws;
  for (const [sign, variables] of Object.entries(ways)) {
    const environment = { ...noKeys, AWS_ENDPOINT_URL_S3: endpoint, ...variables };
    const broker = await startBroker({ environment, settings: { "backup.url": `${url}/roles` } });
    await admin("backup run", broker).finally(() => broker.stop());
    assert.ok(asked.at(-1)!.includes(sign), asked.join("\n"));
  }
}

async function overTls(s3: S3Server): Promise<void> {
  using pki = new Pki();
  await using cleanup = new AsyncDisposableStack();
  const behindTls = (endpoint: string) => {
    const proxy = cleanup.use(
      Deno.listenTls({ hostname: "127.0.0.1", port: 0, cert: pki.read("broker.crt"), key: pki.read("broker.key") }),
    );
    void Array.fromAsync(proxy, async (front) => {
      const back = await Deno.connect({ port: Number(new URL(endpoint).port) });
      void Promise.allSettled([front.readable.pipeTo(back.writable), back.readable.pipeTo(front.writable)]);
    }).catch(() => {});
    return `https://localhost:${proxy.addr.port}`;
  };
  const environment = { ...s3.environment, AWS_ENDPOINT_URL: behindTls(s3.endpoint) };
  const aws = cleanup.use(roleServices());
  const role = { ...noKeys, ...aws.ways["WebIdentityToken=the-token"], AWS_ENDPOINT_URL_STS: behindTls(aws.address) };
  await assertRefused(/certificate|issuer/i, `backup status ${s3.url}/tls`, { environment });
  const options = {
    workers: 2,
    environment: { ...environment, ...role, DENO_CERT: pki.path("ca.crt") },
    settings: { "backup.url": `${s3.url}/tls` },
  };
  const broker = cleanup.adopt(await startBroker(options), (one) => one.stop());
  const lines = `${"x".repeat(500_000)}\n`.repeat(10);
  await admin("topics create t --partitions 2", broker);
  for (const partition of [0, 1]) await startCommand(broker.bootstrap, `produce t -p ${partition}`, [lines]).output();
  await admin("backup run", broker);
  await admin("topics clone t u --from backup", broker);
  assert.ok(await startCommand(broker.bootstrap, "consume u").output() === lines + lines);
}

async function requests({ url, environment }: S3Server): Promise<void> {
  const open = (url: string, changes = {}) =>
    s3Store(url, { ...environment, ...changes }, { clock: systemClock, timeoutMs: 60_000 });
  const store = await open(`${url}/env=requests`);
  const names = Array.from({ length: 1010 }, (_, i) => String(i)).sort();
  await mapLimited(names, 8, (name) => store.put(`data/${name}`, new Uint8Array(0)));
  assert.deepEqual([await store.list(""), await store.list("data/")], [["data"], names]);
  await store.delete("data/1");
  await assert.rejects(store.get("data/1"), { problem: "missing" });
  await assert.rejects((await open("s3://other")).get("data/1"), { problem: "unavailable", message: /NoSuchBucket/ });
  await assert.rejects((await open(url, { AWS_SECRET_ACCESS_KEY: "x" })).get("data/1"), { problem: "refused" });
}

async function trouble(s3: S3Server): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const settings = {
    "backup.url": `${s3.url}/trouble`,
    "backup.interval.ms": "500",
    "backup.base.interval.ms": "1500",
    "backup.request.timeout.ms": "1000",
    "remote.log.manager.task.interval.ms": "200",
  };
  const broker = cleanup.adopt(await startBroker({ environment: s3.environment, settings }), (one) => one.stop());
  const connect = async () => new WireClient(cleanup.use(await RawClient.connect(broker.port)));
  let wire = await connect();
  await wire.createTopic("t", tiered, 2);
  await write(wire, "t", "abc");
  await wire.append("t", { records: [{ value: "local" }] }, { partition: 1 });
  await untilLocalFrom(wire, "t", 2);
  let written = "abc";
  const produceUntil = (problem: RegExp) =>
    until(async () => {
      await write(wire, "t", "x");
      written += "x";
      return problem.test((await tryAdmin("backup status", broker)).err);
    }, `the status to match ${problem}`);

  s3.signal("SIGSTOP");
  await produceUntil(/no answer within/);
  assert.equal(await broker.terminate(), 0);
  await broker.restart();
  wire = await connect();
  for (const partition of [0, 1]) await wire.opened("t", partition);
  const { responses } = await wire.client.call(fetchRequest, fetchResponse, 12, wire.fetchInput("t", { 0: 0, 1: 0 }));
  assert.deepEqual(responses[0].partitions.map(({ records }) => fetchedValues(records)), [[], ["local"]]);
  await s3.kill();
  await produceUntil(/refused/i);
  await until(async () => (await wire.fetch("t", 0)).errorCode === ErrorCode.KAFKA_STORAGE_ERROR, "a retriable error");
  await s3.restart();
  await untilLocalFrom(wire, "t", written.length - 1);
  assert.equal((await valuesOf(wire, "t")).join(""), written);
  await admin(`backup verify ${s3.url}/trouble`, s3);
  assert.doesNotMatch(broker.logs(), /unexpected failure/);
}
