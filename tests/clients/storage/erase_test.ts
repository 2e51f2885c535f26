/** `kaas erase` with a broker in a process of its own, and Kafka's clients. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { setTimeout as sleep } from "node:timers/promises";
import { baseOffset, isControl } from "../../../lib/protocol/records/batch.ts";
import { batchesOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { base64 } from "../../support/clients/client_records.ts";
import { erase, filesWith } from "../../support/clients/erasing.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { asItIs, askOnce } from "../../support/clients/operations.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { Application } from "../../support/clients/streams_application.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { admin } from "../../support/processes/admin.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { ClientProcess, codecs } from "../../support/processes/client_process.ts";
import { imported } from "../../support/processes/import_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const SECRET = "anna@example.test";
const CLIENTS = ["confluent", "kafka-clients-4.4", "franz-go", "sarama"] as const;
const OTHERS = ["kcat", "kafkajs", "first-go", "kafka-python-2", "kafka-streams"] as const;
const ignore = [...CLIENTS, ...OTHERS].some((part) => clientCommand(part) === null);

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

/** The batches of some logs. An `X` is erased. */
const LOGS = ["a b X", "a bXX", "a X XX b X X", "X X", "Xa X aX X"];

/** Starts a program that prints the partition and offset of each record in the topic `t`. */
function startPrinter([program, ...args]: readonly string[], bootstrap: string) {
  const child = new Deno.Command(program, { args: [...args, bootstrap, "t"], stdout: "piped" }).spawn();
  let text = "";
  let hasEnded = false;
  const ended = (async () => {
    for await (const part of child.stdout.pipeThrough(new TextDecoderStream())) text += part;
    hasEnded = true;
  })();
  return {
    async assertPrints(wanted: readonly string[]): Promise<void> {
      const lines = () => text.split("\n").slice(0, -1);
      // After a timeout, the assertion shows what is missing.
      await until(() => hasEnded || lines().length >= wanted.length, "records").catch(() => {});
      assert.deepEqual(lines().sort(), wanted.toSorted(), `${args}`);
      assert.ok(!hasEnded, `${args} has ended`);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      if (!hasEnded) child.kill("SIGKILL");
      await Promise.all([ended, child.status]);
    },
  };
}

Deno.test("No client gets a record that nobody wrote, or fails, at an erased end or during an erasure", {
  ignore,
}, async (t) => {
  await using wire = await WireBroker.start();
  const bootstrap = `127.0.0.1:${wire.port}`;
  // The erasures in the second half of the partitions stay pending.
  const logs = [...LOGS, ...LOGS].map((batches, partition) => {
    const values = [...batches.replaceAll(" ", "")];
    const erased = values.flatMap((value, offset) => value === "X" ? offset : []);
    const kept = values.flatMap((value, offset) => value === "X" ? [] : offset);
    return { partition, batches: batches.split(" "), erased, kept, end: values.length };
  });
  const kept = logs.flatMap(({ partition, kept }) => kept.map((offset) => `${partition} ${offset}`));
  await wire.createTopic("t", {}, logs.length);
  for (const { partition, batches } of logs) {
    for (const batch of batches) {
      const records = [...batch].map((value) => ({ value: value === "X" ? SECRET : value }));
      await wire.append("t", { records, compression: partition % 2 as 0 | 1 }, { partition });
    }
  }
  // The state of the Streams application: the groups 0 to 4 have counted to 5, and all but the second are erased.
  const changelog = "counter-counts-changelog";
  await wire.createTopic(changelog, { "cleanup.policy": "compact" });
  for (let group = 0; group < 5; group++) {
    const record = { key: Buffer.from([0, 0, 0, group]), value: Buffer.from([0, 0, 0, 0, 0, 0, 0, 5]) };
    await wire.append(changelog, { records: [record] });
  }
  await erase(wire, changelog, [0, 2, 3, 4]);
  for (const { partition, erased } of logs.slice(0, LOGS.length)) await erase(wire, "t", erased, { partition });
  await admin("configs alter --all-brokers --set log.cleaner.io.max.bytes.per.second=1", wire);
  await Promise.all(
    logs.slice(LOGS.length).map(async ({ partition, erased: offsets }) => {
      using own = await wire.connect();
      const reply = await askOnce(own, "EraseRecords", { topic: "t", partition, offsets }, await asItIs(own, "t"));
      assert.deepEqual([reply.errorCode, reply.result], [0, undefined]);
    }),
  );

  await t.step(
    "a fetch of one batch skips the erased ones, and only some consumers get a marker at the end",
    async () => {
      for (const partition of [2, 2 + LOGS.length]) {
        const offsetsFrom = async (offset: number, terms: Parameters<WireBroker["fetch"]>[2]) => {
          const { records } = await wire.fetch("t", offset, {
            partition,
            partitionMaxBytes: 1,
            maxWaitMs: 0,
            ...terms,
          });
          return batchesOf(records).map((batch) => `${baseOffset(batch)}${isControl(batch) ? " marker" : ""}`);
        };
        for (const version of [4, 10, 12]) assert.deepEqual(await offsetsFrom(1, { version }), ["4"]);
        for (const version of [4, 10]) assert.deepEqual(await offsetsFrom(5, { version }), []);
        for (const terms of [{ version: 5 }, { version: 10, sessionEpoch: 0 }, { version: 11 }]) {
          assert.deepEqual(await offsetsFrom(5, terms), ["6 marker"]);
        }
      }
    },
  );

  await t.step("franz-go, Sarama and KafkaJS get the other records", async () => {
    await using cleanup = new AsyncDisposableStack();
    for (const part of ["franz-go", "sarama", "kafkajs"] as const) {
      const client = cleanup.adopt(ClientProcess.start(part, bootstrap)!, (one) => one.close());
      await Promise.all(
        logs.filter(({ kept }) => kept.length > 0).map(async ({ partition, kept }) => {
          const { records } = await client.consume({ topic: "t", partition, from: 0, count: kept.length });
          assert.deepEqual(records.map(({ offset }) => offset), kept, part);
        }),
      );
    }
  });

  await t.step("librdkafka and Java reach each end", async () => {
    const { stdout } = await kcat(bootstrap, ["-C", "-q", "-e", "-t", "t", "-f", "%p %o\n"]);
    assert.deepEqual(new TextDecoder().decode(stdout).trim().split("\n").sort(), kept.toSorted());
    await using cleanup = new AsyncDisposableStack();
    const clients = CLIENTS.slice(0, 2).map((part) =>
      cleanup.adopt(ClientProcess.start(part, bootstrap)!, (one) => one.close())
    );
    await Promise.all(clients.flatMap((client) =>
      logs.map(({ partition, end }) => {
        let timeoutMs = 1000;
        const consume = () => client.consume({ topic: "t", partition, from: 0, timeoutMs: timeoutMs *= 2 });
        return until(async () => (await consume()).position === end, `the end of partition ${partition}`);
      })
    ));
  });

  await t.step("Kafka Streams restores its state", async () => {
    using state = temporaryFolder();
    for (const name of ["in", "out"]) await wire.createTopic(name);
    await wire.append("in", { records: ["k-1", "k-4"].map((key) => ({ key, value: "" })) });
    const application = new Application(bootstrap, state.path, "classic");
    const counts = startCommand(bootstrap, "consume out --wait 60s --count 2 -f %k,").output();
    assert.equal(await counts.finally(() => application.kill()), "1=6,4=1,");
  });

  await using copy = await WireBroker.start();
  const ends = { port: wire.port, folder: copy.folder };
  await t.step("import-kafka copies the logs", async () => {
    await imported(ends, "--topics t");
    await imported(ends, "--topics t --verify");
    assert.deepEqual(filesWith(SECRET, copy.folder), []);
  });

  for (const [where, broker] of [["the imported copy", copy], ["the cluster", wire]] as const) {
    await t.step(
      `kafka-go, kafka-python 2 and Sarama wait at each end of ${where}, and get the next record`,
      async () => {
        await using cleanup = new AsyncDisposableStack();
        const go = clientCommand("first-go")!;
        const printers = [[...go, "kafka-go-printer"], [...go, "sarama-printer"], clientCommand("kafka-python-2")!]
          .map((command) => cleanup.use(startPrinter(command, `127.0.0.1:${broker.port}`)));
        for (const printer of printers) await printer.assertPrints(kept);
        // They do not say when they have fetched at the end. A pause can only hide a fault.
        await sleep(1500);
        for (const { partition } of logs) await broker.append("t", { records: [{ value: "next" }] }, { partition });
        const next = logs.map(({ partition, end }) => `${partition} ${end}`);
        for (const printer of printers) await printer.assertPrints([...kept, ...next]);
      },
    );
  }
  for (const { partition } of logs) {
    assert.equal(filesWith(SECRET, `${wire.folder}/t/${partition}`).length > 0, partition >= LOGS.length, "is pending");
  }
});
