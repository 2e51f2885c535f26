/** `kaas erase` with a broker in a process of its own, and Kafka's clients. */

import assert from "node:assert/strict";
import { base64 } from "../../support/clients/client_records.ts";
import { filesWith } from "../../support/clients/erasing.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { admin } from "../../support/processes/admin.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { ClientProcess, codecs } from "../../support/processes/client_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const SECRET = "anna@example.test";
const CLIENTS = ["confluent", "kafka-clients-4.4", "franz-go", "sarama"] as const;
const ignore = [...CLIENTS, "kcat" as const].some((part) => clientCommand(part) === null);

Deno.test("Erased records leave every file and a new backup, and consumers pass their place", { ignore }, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const store = cleanup.use(temporaryFolder());
  const broker = cleanup.adopt(await startBroker(), (one) => one.stop());
  const clients = CLIENTS.map((part) =>
    cleanup.adopt(ClientProcess.start(part, broker.bootstrap)!, (one) => one.close())
  );
  await admin("topics create t --partitions 1", broker);
  const write = (values: string[], compression = codecs[0]) => {
    const records = values.map((value) => ({ key: null, value: base64(value.repeat(20)) }));
    return clients[0].produce({ topic: "t", records, compression, lingerMs: 50 });
  };
  for (const codec of codecs) await write(["a", SECRET, "b"], codec);
  await write([SECRET]);
  await write(["c", SECRET]);
  const kept = [...codecs.flatMap((_, at) => [3 * at, 3 * at + 2]), 3 * codecs.length + 1];
  const end = 3 * codecs.length + 3;
  await admin("groups reset-offsets readers --topic t --to-offset 1 --execute", broker);

  await t.step("no file has the text, also after a crash", async () => {
    assert.ok(filesWith(SECRET, broker.dataFolder).length > 0);
    // The write-ahead log of this session is left behind.
    await broker.kill();
    await broker.restart();
    await admin(["erase", "t", "--filter", 'value contains "anna@"', "--yes"], broker);
    await broker.kill();
    assert.deepEqual(filesWith(SECRET, broker.dataFolder), []);
    const next = await startBroker({ dataFolder: broker.dataFolder, settings: { "backup.url": store.url } });
    await admin("backup run", next).finally(() => next.terminate());
    assert.ok(filesWith("c".repeat(20), store.path).length > 0);
    assert.deepEqual(filesWith(SECRET, store.path), []);
    await broker.restart();
  });

  await t.step("each client gets all other records, and waits at the end of the log", async () => {
    for (const [at, client] of clients.entries()) {
      const { records } = await client.consume({ topic: "t", from: 0, count: kept.length });
      assert.deepEqual(records.map(({ offset }) => offset), kept, CLIENTS[at]);
    }
    const { success, stdout } = await kcat(broker.bootstrap, ["-C", "-q", "-e", "-t", "t", "-f", "%o,"]);
    assert.deepEqual([success, new TextDecoder().decode(stdout)], [true, `${kept},`]);
    // The other programs do not ask their library for its position.
    for (const [at, client] of clients.slice(0, 2).entries()) {
      let timeoutMs = 1000;
      const position = async () =>
        (await client.consume({ topic: "t", from: end - 2, timeoutMs: timeoutMs *= 2 })).position;
      await until(async () => await position() === end, `the position of ${CLIENTS[at]} to reach the end`);
    }
    const waiting = clients.map((client) =>
      client.start<{ records: { offset: number }[] }>("consume", { topic: "t", from: end - 1, count: 1 })
    );
    for (const one of waiting) await one.until(({ event }) => event === "positioned");
    await startCommand(broker.bootstrap, "produce t", ["d\n"]).output();
    for (const [at, { result }] of waiting.entries()) assert.equal((await result).records[0]?.offset, end, CLIENTS[at]);
  });

  await t.step("a group goes on from an erased offset, and a share group passes all", async () => {
    const read = (flags: string) => startCommand(broker.bootstrap, `consume t ${flags} -f %o,`).output();
    assert.equal(await read("--group readers --count 1"), "2,");
    await admin("configs alter --group workers --set share.auto.offset.reset=earliest", broker);
    assert.equal(await read(`--share-group workers --count ${kept.length + 1}`), `${kept},${end},`);
  });
});
