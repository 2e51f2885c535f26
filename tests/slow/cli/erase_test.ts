/** `kaas erase`, its receipt, and the bytes that `kaas delete-records` removes. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { call } from "../../../lib/admin/operations/call.ts";
import { conditionsOf } from "../../../lib/admin/operations/changes/basis.ts";
import { type Erasure, planErasure } from "../../../lib/admin/operations/changes/erase_records.ts";
import type { Receipt } from "../../../lib/admin/operations/changes/erasure_receipt.ts";
import { planRecordDeletion } from "../../../lib/admin/operations/changes/records.ts";
import { startServed } from "../../clients/console/served.ts";
import { pathsIn } from "../../support/backup/support.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("kaas erase", async (t) => {
  using store = temporaryFolder();
  await using site = await startServed({ settings: { "backup.url": store.url, "audit.log.level": "changes" } });
  const kaas = (line: string) => run([...line.split(" "), "-b", site.bootstrap, "--timeout", "60"]);
  const offsetsIn = (name: string) => startCommand(site.bootstrap, `consume ${name} --uncommitted -f %o,`).output();
  const filesWith = (text: string) =>
    pathsIn(site.dataFolder, /./).filter((path) => {
      try {
        return Buffer.from(Deno.readFileSync(path)).includes(text);
      } catch {
        // The running broker has removed it.
        return false;
      }
    });
  async function topicWith(name: string, customers: readonly string[], flags = ""): Promise<void> {
    await site.admin(`topics create ${name} --partitions 2${flags}`);
    const records = customers.map((customer) => ({ partition: 0, key: "k", value: JSON.stringify({ customer }) }));
    await site.write(name, records);
  }
  async function receiptOf(line: string): Promise<Receipt> {
    const { code, out, err } = await kaas(`erase ${line} --yes --json`);
    assert.equal(code, 0, err);
    return JSON.parse(out);
  }

  await t.step("asks, erases the matches with their bytes, and keeps the filter to itself", async () => {
    await topicWith("orders", ["bob", "anna-42", "anna-42", "eve", "anna-42"]);
    const line = 'erase orders --filter value.customer=="anna-42"';
    assert.match((await kaas(line)).err, /orders\/0: 3 records \(offset 1-2, 4\).*erase 3 records\? Nothing was/s);
    assert.notDeepEqual(filesWith("anna-42"), []);
    const { code, out, err } = await kaas(`${line} --yes`);
    assert.equal(code, 0, err);
    assert.match(out, /^Erased 3 records.*orders +0 +3 +1-2,4\n/s);
    assert.equal(await offsetsIn("orders"), "0,3,");
    assert.deepEqual(filesWith("anna-42"), []);
    assert.doesNotMatch(out + site.logs(), /anna-42/);
    assert.match((await kaas(line)).out, /^Erased 0 records/);
  });

  await t.step("refuses what may be a slip, and erases nothing", async () => {
    const refusals: [string, number, RegExp][] = [
      ["orders", 2, /expected --filter/],
      ["orders --offset 0", 2, /name one, as in orders:0/],
      ["orders --filter customer==1", 2, /--filter: invalid expression/],
      ["orders:0 --offset 0 --offset 5", 1, /ends at 5, so offset 5 is not in the log/],
      ["orders nope --filter true", 1, /no topic nope/],
      ["orders __consumer_offsets --filter true", 1, /internal.*nothing was erased/],
    ];
    for (const [line, expected, says] of refusals) {
      const { code, err } = await kaas(`erase ${line} --yes`);
      assert.match(err, says);
      assert.equal(code, expected);
    }
    assert.equal(await offsetsIn("orders"), "0,3,");
  });

  await t.step("does not call a search complete that could not decode a record", async () => {
    await topicWith("broken", ["anna"]);
    await site.write("broken", [{ partition: 0, value: '{"customer": "anna' }]);
    const { code, out, err } = await kaas('erase broken --filter value.customer=="anna" --yes --json');
    assert.match(err, /1 record could not be decoded.*broken\/0, offset 1/);
    const { isComplete, undecodedRecords } = JSON.parse(out);
    assert.deepEqual([code, isComplete, undecodedRecords, await offsetsIn("broken")], [1, false, 1, "1,"]);
  });

  await t.step("finds the records of aborted and open transactions", async () => {
    await topicWith("pay", ["bob"]);
    using client = await RawClient.connect(site.port);
    const producer = await transactionalAt(new WireClient(client), "payer");
    await producer.produce("pay", 0, ["anna"]);
    await succeeds(() => producer.end(false));
    await until(async () => /CompleteAbort/.test(await site.admin("transactions list")), "the abort");
    await producer.produce("pay", 0, ["anna", "eve"]);
    assert.equal(await offsetsIn("pay"), "0,1,3,4,");
    assert.deepEqual((await receiptOf('pay --filter value=="anna"')).partitions[0].offsets, [1, 3]);
    await succeeds(() => producer.end(true));
    assert.equal(await offsetsIn("pay"), "0,4,");
  });

  await t.step("says that the older values of a key go too", async () => {
    await topicWith("profiles", ["old", "new"], " --config cleanup.policy=compact");
    assert.match((await kaas("erase profiles:0 --offset 1")).err, /2 records, with 1 older record of the same keys/);
    assert.deepEqual((await receiptOf("profiles:0 --offset 1")).partitions[0].offsets, [0, 1]);
  });

  await t.step("completes an interrupted erasure whose records it no longer finds", async () => {
    await topicWith("halfway", ["carl-7", "bob"]);
    const client = site.client();
    const conditions = conditionsOf((await client.metadata(["halfway"])).topics);
    await call(client, "EraseRecords", { topic: "halfway", partition: 0, offsets: [0] }, { subject: "", conditions })
      .finally(() => client.close());
    assert.ok((await receiptOf('halfway --filter value.customer=="carl-7"')).isComplete);
    assert.deepEqual(filesWith("carl-7"), []);
  });

  await t.step("asks again while a broker is not done, also for the count that it shows", async () => {
    await topicWith("slow", ["anna", "bob"]);
    const client = site.client();
    using _ = { [Symbol.dispose]: () => client.close() };
    const node = client.node.bind(client);
    let calls = 0;
    client.node = (nodeId, request, response, value) =>
      /^(EraseRecords|FinishErasure)/.test(value.name) && calls++ % 3 < 2
        ? Promise.resolve({ errorCode: 0, errorMessage: null, result: null, progress: "" })
        : node(nodeId, request, response, value);
    const plan = await planErasure(client, { targets: [{ topic: "slow", partition: 0, offsets: [0] }] });
    assert.equal(plan.loss?.question, "Permanently erase 1 record?");
    assert.deepEqual([(await plan.run(() => {})).failures, await offsetsIn("slow")], [[], "1,"]);
    // Three for each of four operations, and more if the real broker is not done either.
    assert.ok(calls >= 12);
  });

  await t.step("kaas delete-records removes the bytes", async () => {
    await topicWith("signups", ["dora-9", "bob"]);
    const { code, err } = await kaas("delete-records --topic signups:0 --before-offset 1 --yes");
    assert.match(err, /The last backup copy will be deleted/);
    assert.deepEqual([code, await offsetsIn("signups")], [0, "1,"]);
    assert.deepEqual(filesWith("dora-9"), []);
    await site.admin("topics clone signups signups-copy");
    assert.match(
      (await kaas("delete-records --topic signups:0 --before-offset end --yes")).err,
      /signups-copy \(clone\)/,
    );
  });

  await t.step("with Apache Kafka, erasing is refused, and deleting gives no date", async () => {
    await topicWith("older", ["finn-3", "bob"]);
    const client = site.client();
    using _ = { [Symbol.dispose]: () => client.close() };
    client.serves = () => Promise.resolve(false);
    const erasure: Erasure = { targets: [{ topic: "older", partition: 0, offsets: [0] }] };
    await assert.rejects(planErasure(client, erasure), /these brokers are not kaas/);
    const plan = await planRecordDeletion(client, { cuts: [{ topic: "older", partition: 0, offset: 1 }] });
    const { warnings, failures } = await plan.run(() => {});
    assert.match(warnings!.join("\n"), /The bytes stay.*new ones copy them again\.$/s);
    assert.deepEqual([failures, await offsetsIn("older")], [[], "1,"]);
    assert.notDeepEqual(filesWith("finn-3"), []);
    await receiptOf('older --filter value.customer=="finn-3"');
    assert.deepEqual([filesWith("finn-3"), await offsetsIn("older")], [[], "1,"]);
  });

  await t.step("the console pins the matches that it has shown", async () => {
    await topicWith("clicks", ["anna", "bob", "ANNA"]);
    const input = { targets: [{ topic: "clicks", partition: 0 }], search: { filter: "anna", filterIn: "value" } };
    const { body: { params, state } } = await site.call("eraseRecords/preview", input);
    await site.write("clicks", [{ partition: 0, value: "anna" }]);
    assert.equal((await site.call("eraseRecords", { ...params, state })).body.lines[0], "Erased 2 records.");
    assert.equal(await offsetsIn("clicks"), "1,3,");
    for (const search of [undefined, { filter: "", filterIn: "value" }]) {
      assert.equal((await site.call("eraseRecords", { ...input, search })).status, 400);
    }
  });

  await t.step("the receipt lists each copy, with a command that removes it", async () => {
    await topicWith("t", ["anna"]);
    await site.admin("topics delete t --yes");
    await topicWith("t", ["anna", "bob"]);
    for (
      const line of [
        "topics clone t middle",
        "topics clone middle far",
        "topics delete middle --yes",
        "topics create dlq.g --config errors.deadletterqueue.group.enable=true",
        "snapshots create by-hand --topics t",
        "snapshots create unrelated --topics orders",
        "snapshots schedule --every 1d --keep 2 --topics t",
        "backup run",
      ]
    ) await site.admin(line);
    await until(async () => /scheduled/.test(await site.admin("snapshots list")), "a scheduled snapshot");
    const { copies, unchecked } = await receiptOf("t:0 --offset 0");
    const days = (ms: number | null) => ms && Math.round((ms - Date.now()) / 864e5);
    assert.deepEqual(
      copies.map(({ kind, name, expiresMs }) => [kind, name.replace(/^(\d|file:).*/, "…"), days(expiresMs)]),
      [
        ["snapshot", "by-hand", null],
        ["snapshot", "…", 2],
        ["clone", "far", null],
        ["dead letters", "dlq.g", null],
        ["deleted topic", "t", 1],
        ["deleted topic", "middle", 1],
        ["backup", "…", 8],
      ],
    );
    assert.deepEqual(unchecked, []);
    await site.admin("snapshots schedule --off");
    for (const { command } of copies.filter(({ kind }) => kind !== "backup")) {
      const { code, err } = await kaas(`${command.slice("kaas ".length).replace("FILTER", "offset==0")} --yes`);
      assert.equal(code, 0, err);
    }
    assert.deepEqual([await offsetsIn("t"), await offsetsIn("far")], ["1,", "1,"]);
    const left = (await receiptOf("far:0 --offset 0")).copies.map(({ kind }) => kind);
    assert.deepEqual(left, ["source", "dead letters", "backup"]);
  });
});
