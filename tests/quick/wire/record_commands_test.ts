/** `kaas produce`, `kaas consume` and completion, against one broker. */

import assert from "node:assert/strict";
import { processStreams } from "../../../cli/streams.ts";
import { sleep, systemClock } from "../../../lib/base/clock.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { TransactionalClient } from "../../support/clients/transactional_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFile } from "../../support/volumes/temporary_folder.ts";

function commandsOf(wire: WireBroker) {
  const start = (command: string, ...input: (string | Uint8Array)[]) =>
    startCommand(`127.0.0.1:${wire.port}`, command, input);
  const says = (...args: Parameters<typeof start>) => start(...args).output();
  const fails = async (code: number, message: RegExp, ...args: Parameters<typeof start>) => {
    const ran = await start(...args).ended;
    assert.match(ran.err, message);
    assert.equal(ran.code, code);
  };
  return { start, says, fails };
}

Deno.test("Records round-trip through kaas produce and kaas consume as lines, custom formats, files and JSON", async () => {
  await using wire = await WireBroker.start();
  const { says } = commandsOf(wire);
  await says("produce lines -k k -H a=1=2 -H b -Z", "on", "e\n\ntw", "o");
  assert.equal(await says("consume lines"), "one\n\ntwo\n");
  assert.equal(
    await says("consume lines -n 2 -f %t/%p/%o,%k,%K,%V,%h%%\\t"),
    "lines/0/0,k,1,3,a=1=2,b%\tlines/0/1,k,1,-1,a=1=2,b%\t",
  );
  await says(
    "produce fields --raw --yes -f >%T|%h|%k|%v\\r\\n",
    ">5|x=1|a|b|c\r",
    "\n>6|||",
    Uint8Array.of(0xff, 10),
    "\r\n",
  );
  const json = await says("consume fields --json");
  const place = { topic: "fields", partition: 0 };
  assert.deepEqual(json.trim().split("\n").map((line) => JSON.parse(line)), [
    { ...place, offset: 0, timestamp: 5, key: "a", value: "b|c", headers: [{ key: "x", value: "1" }] },
    { ...place, offset: 1, timestamp: 6, key: null, value: { base64: "/wo=" }, headers: [] },
  ]);
  for (const codec of ["gzip", "snappy", "lz4", "zstd"]) {
    await says(`produce ${codec} --json --yes -z ${codec}`, json);
    assert.equal(await says(`consume ${codec} --json`), json.replaceAll("fields", codec));
  }
  await says('produce quoted --raw -f %h:"%v"\\n', "é=", Uint8Array.of(0xff), ':"a"\n:"b"');
  assert.equal(await says("consume quoted -f %v"), "ab");
  const { headers } = JSON.parse(await says("consume quoted -n 1 --json"));
  assert.deepEqual(headers, [{ key: "é", value: { base64: "/w==" } }]);
  const file = `${wire.folder}/input`;
  await Deno.writeTextFile(file, "\ufeffa\nb\n");
  await says(`produce files --raw ${file} -`, "c");
  await says(`produce files --whole ${file}`);
  assert.equal(await says("consume files -f [%v]"), "[\ufeffa][b][c][\ufeffa\nb\n]");
  assert.equal(JSON.parse(await says("consume files -n 1 --json")).value, "\ufeffa");
});

Deno.test("kaas consume obeys --from and --until, and prints uncommitted records only with --uncommitted", async () => {
  await using wire = await WireBroker.start();
  const { says } = commandsOf(wire);
  await says("produce t --yes -f %T:%v", `1000:a\n2000:b\n3000:c\n4000:d\n${Date.now()}:e\n`);
  await wire.deleteRecords("t", 1);
  const cases = {
    "--from 0": "bcde",
    "--from 2 --until 4": "cd",
    "--from -2": "de",
    "--from -99 --until -3": "b",
    "--from 99": "",
    "--from @2500 --until yesterday": "cd",
    "--from 1h --until 2999-01-01": "e",
  };
  for (const [flags, values] of Object.entries(cases)) {
    assert.equal(await says(`consume t -f %v ${flags}`), values, flags);
  }

  await wire.createTopic("x");
  const call = wire.client.call.bind(wire.client);
  const producer = new TransactionalClient(
    {
      clock: systemClock,
      at: () => ({ call }),
      topicIdOf: (name) => wire.topicId(name),
    },
    "id",
    2,
  );
  await producer.init();
  for (const [value, commits] of [["a", false], ["b", true], ["c", false], ["d", null]] as const) {
    await producer.produce("x", 0, [value]);
    if (commits !== null) assert.equal(await producer.end(commits), 0);
    await until(async () => !(await says("admin transactions list")).includes("Prepare"), "the marker");
  }
  const held = startCommand(`127.0.0.1:${wire.port}`, "consume x -f %v\\n");
  assert.match((await held.ended).err, /open transaction holds back up to 1 record of x\/0/);
  assert.deepEqual(held.lines(), ["b"]);
  assert.equal(await says("consume x -f %v --uncommitted -g g"), "abcd");
  assert.equal(await says("consume x -g g"), "");
  assert.equal(await says("consume x -g g --uncommitted"), "", "the open transaction has not set the group back");
});

Deno.test("kaas produce and kaas consume exit with 1 on a failure and 2 on a usage error, and say why", async () => {
  await using wire = await WireBroker.start();
  const { says, fails } = commandsOf(wire);
  await wire.createTopic("small", { "max.message.bytes": "300" });
  await fails(1, /no records/, "consume small --fail-if-empty");
  const lines = Array.from({ length: 100 }, (_, at) => `${at}\n`).join("");
  await fails(1, /small\/0: .*\(100 records acknowledged\)/, "produce small", `${lines}${"x".repeat(300)}\nlast\n`);
  assert.equal(await says("consume small"), lines);
  await wire.createTopic("short", { "segment.bytes": "1024" });
  await says("produce short", lines + lines);
  assert.equal(await says("consume short"), lines + lines);
  await fails(1, /input, line 2: does not match.*\(1 record ack/, "produce small -f %k:%v", "a:b\nc\nd:e\n");
  await fails(1, /line 1: "value" must be/, "produce small --json", '{"key":"k"}');
  await fails(1, /line 1: not UTF-8/, "produce small --json", '{"value":"', Uint8Array.of(0xe9), '"}');
  await fails(1, /has no partition 7/, "produce small -p 7", "a");
  await fails(1, /cannot read missing/, "produce small missing");
  await fails(1, /there is no topic none/, "consume none");
  await fails(2, /%x is not accepted/, "consume small -f %x");
  await fails(2, /text between/, "produce small -f %k%v");
  await fails(2, /whole topics/, "consume small:0 -g g");
});

Deno.test("kaas consume -g commits only what it printed, and shares partitions with other members", async () => {
  await using wire = await WireBroker.start({
    "group.consumer.min.heartbeat.interval.ms": 50,
    "group.consumer.heartbeat.interval.ms": 50,
  });
  const { says, start } = commandsOf(wire);
  await wire.createTopic("t", {}, 2);
  await says("produce t -p 1", "a\nb\nc\n");
  const closed = { ...processStreams, outIsPipe: () => false, write: () => Promise.resolve(false) };
  const context = { streams: closed, nextStopSignal: () => new Promise<string>(() => {}) };
  assert.equal((await run(["consume", "t", "-g", "g", "--bootstrap", `127.0.0.1:${wire.port}`], context)).code, 0);
  assert.equal(await says("consume t -g g -n 2"), "a\nb\n");
  assert.equal(await says("consume t -g g"), "c\n");

  const members = [start("consume t -g g -F"), start("consume t -g g -F")];
  await until(async () => {
    const [{ state, members }] = JSON.parse(await says("admin groups describe g --json"));
    return state === "Stable" && members.length === 2;
  }, "both members");
  await says("produce t -f %p:%v", "0:d\n1:e\n");
  await until(() => members.every(({ lines }) => lines().length > 0), "a record for each");
  for (const member of members) member.interrupt();
  assert.deepEqual((await Promise.all(members.map(({ output }) => output()))).sort(), ["d\n", "e\n"]);
  assert.equal(await says("consume t -g g"), "");
});

Deno.test("kaas consume -g stays in its group while its output is blocked, and still stops on a signal", async () => {
  await using wire = await WireBroker.start({
    "group.consumer.min.heartbeat.interval.ms": 50,
    "group.consumer.heartbeat.interval.ms": 50,
    "group.consumer.min.session.timeout.ms": 5000,
    "group.consumer.session.timeout.ms": 5000,
  });
  const { says } = commandsOf(wire);
  const consume = (flags: string[], write: () => Promise<boolean>, signal: Promise<string>) =>
    run(["consume", "t", "-g", "g", ...flags, "--bootstrap", `127.0.0.1:${wire.port}`], {
      streams: { ...processStreams, outIsPipe: () => false, write },
      nextStopSignal: () => signal,
    });
  await says("produce t", "a\n");
  assert.equal((await consume([], () => sleep(systemClock, 6000).then(() => true), new Promise(() => {}))).code, 0);
  await says("produce t", "b\n");
  const signal = Promise.withResolvers<string>();
  const blocked = () => new Promise<boolean>(() => signal.resolve("SIGTERM"));
  assert.equal((await consume(["-F"], blocked, signal.promise)).code, 0);
  assert.equal(await says("consume t -g g"), "b\n");
});

Deno.test("kaas produce exits with 1 on a signal, and reports how many records were acknowledged", async () => {
  await using wire = await WireBroker.start();
  async function* input() {
    yield "a\n";
    await until(async () => await commandsOf(wire).says("consume t") === "a\n", "the record");
    producer.interrupt();
    await new Promise(() => {});
  }
  const producer = startCommand(`127.0.0.1:${wire.port}`, "produce t", input());
  const { code, err } = await producer.ended;
  assert.match(err, /stopped by SIG.*\(1 record acknowledged\)/);
  assert.equal(code, 1);
});

Deno.test("kaas completion suggests commands, flags, and the cluster's topics, groups and settings", async () => {
  await using wire = await WireBroker.start();
  const { says } = commandsOf(wire);
  await says("produce orders", "a");
  await says("consume orders -g billing");
  await says("consume orders -g bell\x07");
  const cases = {
    "pro": "produce profiles promote",
    "admin topics de": "delete deleted describe",
    "consume --fo": "--follow --format",
    "consume -f '%k %v' ": "__consumer_offsets orders",
    "consume orders -g ": "billing",
    "consume orders --from=y": "--from=yesterday",
    "produce orders ": "",
    "produce orders -z z": "zstd",
    "admin groups describe x b": "billing",
    "admin configs alter --broker ": "0",
    "admin configs alter --topic orders --set retention.": "retention.bytes= retention.ms=",
    "admin configs alter --all-brokers --delete log.retention.m": "log.retention.ms",
    "admin topics create x --config cleanup": "cleanup.policy=",
    "broker --set num.part": "num.partitions=",
    "consume -n many o": "",
    [`consume --bootstrap 127.0.0.1:${freePort()} o`]: "",
  };
  const environment = { KAAS_BOOTSTRAP: `127.0.0.1:${wire.port}` };
  for (const [line, expected] of Object.entries(cases)) {
    const { code, out, err } = await run(["completion", "bash", "--line", `kaas ${line}`], { environment });
    assert.deepEqual([code, out.trim().replaceAll("\n", " "), err], [0, expected, ""], line);
  }
});

Deno.test("Without a terminal, admin commands print plain text in a fixed order", async () => {
  await using wire = await WireBroker.start();
  const { says } = commandsOf(wire);
  for (const name of ["zulu", "alfa"]) {
    await says(`produce ${name}`, "a");
    await says(`consume ${name} -g ${name}`);
  }
  for (const command of ["topics list", "groups list", "partitions"]) {
    assert.match(await says(`admin ${command}`), /alfa.*zulu/s);
  }
  // Rates and ages change by themselves, and with them the widths of their columns.
  const withoutFigures = (text) => {
    let titles: string[] = [];
    return text.split("\n").map((line) => {
      const cells = line.trim().split(/ {2,}/);
      if (!/[a-z\d]/.test(line)) return titles = cells;
      return cells.map((cell, at) => ["IN/S", "OUT/S", "SECONDS", "STILL"].includes(titles[at]) ? "N" : cell);
    });
  };
  for (
    const command of ["topics describe alfa", "groups describe alfa", "configs describe --topic alfa --all", "brokers"]
  ) {
    const out = await says(`admin ${command}`);
    assert.match(out, /^[\n -~]+$/, command);
    assert.deepEqual(withoutFigures(await says(`admin ${command}`)), withoutFigures(out));
  }
  for (const command of ["cluster", "brokers"]) assert.doesNotMatch(await says(`admin ${command}`), / -[\s,]/);
});

Deno.test("kaas produce creates no topic for a file that it refuses", async () => {
  await using wire = await WireBroker.start();
  using file = temporaryFile("bad.jsonl");
  await Deno.writeTextFile(file.path, '{"value":"a"}\nnonsense\n');
  const streams = processStreams;
  const { code, err } = await run(["produce", "new", file.path, "--json", "-b", `127.0.0.1:${wire.port}`], { streams });
  assert.match(err, /line 2/);
  assert.equal(code, 1);
  await commandsOf(wire).fails(1, /there is no topic new/, "consume new");
});

Deno.test("kaas consume --wait ends at its deadline, or with the record that it waits for", async () => {
  await using wire = await WireBroker.start();
  const { start, says, fails } = commandsOf(wire);
  await wire.createTopic("replies");
  for (const flags of ["", " -g g", " --share-group q"]) {
    await fails(1, /no records/, `consume replies -n 1 --wait 300ms --fail-if-empty${flags}`);
  }
  await fails(2, /give --wait/, "consume replies --follow -n 1 --fail-if-empty");
  const waiting = start("consume replies -n 1 --wait 1h --fail-if-empty");
  await says("produce replies", "pong");
  assert.equal(await waiting.output(), "pong\n");
});

Deno.test("kaas consume --wait waits for a missing topic", async () => {
  await using wire = await WireBroker.start();
  const { start, says, fails } = commandsOf(wire);
  const waiting = start("consume later -n 1 --wait 1h");
  await fails(1, /there is no topic nope/, "consume nope -n 1 --wait 500ms");
  await says("produce later", "pong");
  assert.equal(await waiting.output(), "pong\n");
});

Deno.test("kaas produce --keep-partitions refuses a missing topic, and does not create it", async () => {
  await using wire = await WireBroker.start();
  const { fails } = commandsOf(wire);
  await fails(1, /kaas topics create copy/, "produce copy --json --keep-partitions", '{"value":"v","partition":1}');
  await fails(1, /there is no topic copy/, "consume copy");
});

Deno.test("kaas consume commits into a pipe only if it is told how much the reader takes", async () => {
  await using wire = await WireBroker.start();
  const { says } = commandsOf(wire);
  await says("produce t", "a\nb\n");
  const streams = { ...processStreams, outIsPipe: () => true, write: () => Promise.resolve(true) };
  const piped = async (flags: string) =>
    (await run(`consume t ${flags} -b 127.0.0.1:${wire.port}`.split(" "), { streams })).code;
  assert.deepEqual([await piped("-g g"), await piped("--share-group q"), await piped("-g g -n 1")], [2, 2, 0]);
  assert.equal(await says("consume t -g g"), "b\n");
  for (const flags of ["--until end", "--follow", "--wait 1s"]) assert.equal(await piped(`-g g ${flags}`), 2, flags);
});
