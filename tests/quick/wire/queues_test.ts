/** Share groups over real connections, and the commands for them. */

import assert from "node:assert/strict";
import { fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { Queue, Sharer } from "../../support/groups/share_client.ts";
import { until } from "../../support/processes/broker_process.ts";

const commandOf = (wire: WireBroker) => (line: string, ...input: string[]) =>
  startCommand(`127.0.0.1:${wire.port}`, line, input);

Deno.test("kaas commands consume, describe and reset a share group, and resend its dead letters", async () => {
  await using wire = await WireBroker.start({ "errors.deadletterqueue.auto.create.topics.enable": true });
  const run = (line: string, ...input: string[]) => commandOf(wire)(line, ...input).output();
  const member = new Sharer(wire.client, await wire.createTopic("t"));
  const hasLag = (lag: number) =>
    until(async () => (await new Queue(() => wire.client).position())?.[1] === lag, "the lag");
  await run("produce t -H h=1 -f %T:%v,", ...Array.from("abcde", (value) => `${Date.now() + 600_000}:${value},`));
  assert.equal(await run("consume t --share-group q -n 1"), "a\n");
  await run("admin configs alter --group q --set errors.deadletterqueue.topic.name=dlq.t");
  assert.equal(await member.take(), "1-4#1");
  await member.acknowledge([1, 1, "reject"], [3, 4, "reject", "release"]);
  await hasLag(2);
  assert.match(
    await run("admin groups describe q"),
    /share group.*lag 2, behind\n[^]*\nt +0 +2 +5 +2 +\S+ +1 +0 +0 +1 +a \(1\)/,
  );
  await run("admin configs alter --group q --set errors.deadletterqueue.copy.record.enable=true");
  await member.acknowledge([2, 2, "reject"]);
  await hasLag(1);
  assert.match(await run("admin groups redrive q"), /3 records would be sent back to t\n +t\/0: offsets 1 to 3/);
  await wire.deleteRecords("t", 3);
  await run(
    "produce dlq.t -H __dlq.errors.group=q -H __dlq.errors.topic=dlq.t -H __dlq.errors.partition=0",
    "forged\n",
  );
  const { code, out, err } = await commandOf(wire)("admin groups redrive q --execute").ended;
  assert.match(
    `${code} ${out}${err}`,
    /^1 1 record sent back to t\n.*copy of 1 dead letter.*\n.*2 dead letters cannot.*is gone.*1 dead letter cannot.*not in a topic/,
  );
  assert.match(await run("admin groups redrive q --execute"), /no new dead letters.*\nStill held back: 3 earlier/);
  const trusting = await commandOf(wire)("admin groups redrive q --execute --trust-copies").ended;
  assert.match(
    `${trusting.code} ${trusting.out}${trusting.err}`,
    /^0 1 record sent back to t\nStill.* 2 .*\nWarning: .*forge/,
  );
  assert.match(await run("admin groups redrive q --execute --trust-copies"), /no new dead letters/);
  assert.equal(await run("consume t --share-group q -f %v:%h,"), "e:h=1,d:h=1,c:,");
  await run("admin groups reset-offsets q --all-topics --shift-by -1 --execute");
  assert.equal(await run("consume t --share-group q"), "c\n");
  await run("admin groups delete-offsets q --topic t");
  await hasLag(-1);
});

Deno.test("A redrive sends only records that their partition has committed, whatever a letter says", async () => {
  await using wire = await WireBroker.start();
  const run = (line: string, ...input: string[]) => commandOf(wire)(line, ...input).output();
  for (const topic of ["t", "dlq.t"]) await wire.createTopic(topic);
  const queue = new Queue(() => wire.client);
  await queue.begin();
  await queue.configure({ "errors.deadletterqueue.topic.name": "dlq.t" });
  const forge = (offset: number, value: string | null) => {
    const pointer = Object.entries({ group: "q", topic: "t", partition: 0, offset });
    const headers = pointer.map(([name, text]) => ({ key: `__dlq.errors.${name}`, value: String(text) }));
    return wire.append("dlq.t", { timestamp: Date.now(), records: [{ value, headers }] });
  };
  const redrive = async () => {
    const { out, err } = await commandOf(wire)("admin groups redrive q --execute").ended;
    return out + err;
  };
  await run("produce t", "real\n");
  const producer = await transactionalAt(wire, "x");
  await succeeds(() => producer.produce("t", 0, ["aborted"]));
  for (const offset of [-1, 0, 2, 99]) await forge(offset, "forged");
  for (const value of [null, "aborted"]) await forge(1, value);
  for (const value of [null, "real"]) await forge(0, value);
  assert.match(await redrive(), /a transaction is open in t\/0/);
  await succeeds(() => producer.end(false));
  await until(async () => (await wire.listOffset("t", -1, { isolationLevel: 1 })).offset === 3, "the marker");
  assert.match(
    await redrive(),
    /^1 record sent back to t\n.*copy of 5 dead letters.*\n.*5 dead letters cannot.*is gone.*1 dead letter cannot.*another record/,
  );
  assert.equal(await run("consume t"), "real\nreal\n");
});

Deno.test("A redrive repeats no record of a later topic of the same name", async () => {
  await using wire = await WireBroker.start({ "errors.deadletterqueue.auto.create.topics.enable": true });
  const run = (line: string, ...input: string[]) => commandOf(wire)(line, ...input).output();
  const member = new Sharer(wire.client, await wire.createTopic("t"));
  const queue = new Queue(() => wire.client);
  await queue.begin();
  await queue.configure({ "errors.deadletterqueue.topic.name": "dlq.t" });
  await run("produce t", "failed\n");
  await member.take();
  await member.acknowledge([0, 0, "reject"]);
  await until(async () => (await queue.position())?.[1] === 0, "the dead letter");
  await wire.deleteTopic("t");
  await wire.createTopic("t");
  await run("produce t", "paid\n");
  assert.equal(await run("consume t --share-group q -n 1"), "paid\n");
  const { code, err } = await commandOf(wire)("admin groups redrive q --execute").ended;
  assert.match(err, /restored or created again/);
  assert.deepEqual([code, await run("consume t")], [1, "paid\n"]);
});

Deno.test("Redrives send each letter once, however its original comes and goes between them", async () => {
  await using wire = await WireBroker.start({ "errors.deadletterqueue.auto.create.topics.enable": true });
  const run = (line: string, ...input: string[]) => commandOf(wire)(line, ...input).output();
  const member = new Sharer(wire.client, await wire.createTopic("t"));
  const queue = new Queue(() => wire.client);
  await queue.begin();
  await queue.configure({
    "errors.deadletterqueue.topic.name": "dlq.t",
    "errors.deadletterqueue.copy.record.enable": true,
  });
  await run("produce t", "a\nb\nc\nd\n");
  await member.take();
  for (const offset of [1, 2, 0, 3]) {
    await member.acknowledge([offset, offset, "reject"]);
    const hasLetter = async () => {
      const consuming = commandOf(wire)("consume dlq.t");
      await consuming.ended;
      return consuming.lines().includes("abcd"[offset]);
    };
    await until(hasLetter, "the letter");
  }
  await member.close();
  const redrive = async (flags = "") => {
    const { offset } = await wire.listOffset("t", -1);
    await commandOf(wire)(`admin groups redrive q --execute${flags}`).ended;
    return fetchedValues((await wire.fetch("t", Number(offset))).records).join("");
  };
  await wire.deleteRecords("t", 1);
  await run("admin snapshots create without-a");
  await wire.deleteRecords("t", 2);
  assert.equal(await redrive(), "cd");
  await run("admin topics restore t --snapshot without-a --execute");
  await wire.opened("t");
  assert.equal(await redrive(), "b");
  await wire.deleteRecords("t", 4);
  assert.deepEqual(
    [await redrive(), await redrive(" --trust-copies"), await redrive(" --trust-copies")],
    ["", "a", ""],
  );
});

Deno.test("A disconnect releases a share consumer's locks, and consumer_byte_rate throttles ShareFetch", async () => {
  await using wire = await WireBroker.start();
  const topicId = await wire.createTopic("t");
  const connection = await wire.connect();
  await wire.append("t", { records: [{ value: "v".repeat(100_000) }] });
  await new Queue(() => wire.client).begin();
  assert.equal(await new Sharer(connection, topicId, "a").take(), "0-0#1");
  await new LooseClient(wire.client).call("AlterClientQuotas", {
    entries: [{
      entity: [{ entityType: "client-id", entityName: null }],
      ops: [{ key: "consumer_byte_rate", value: 8000 }],
    }],
  });
  const waiting = new Sharer(wire.client, topicId, "b").fetch({ maxWaitMs: 20_000 });
  connection.close();
  const { acquiredRecords, throttleTimeMs } = await waiting;
  assert.deepEqual([acquiredRecords[0].deliveryCount, throttleTimeMs > 0], [2, true]);
});
