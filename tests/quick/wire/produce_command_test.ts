/** What `kaas produce --json` holds back: records that would expire at once, and lines that were never committed. */

import assert from "node:assert/strict";
import { valuesOf } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";

function produce(wire, flags, lines) {
  const input = lines.map((line) => `${JSON.stringify(line)}\n`);
  return startCommand(`127.0.0.1:${wire.port}`, `produce ${flags} --json`, input).ended;
}

Deno.test("produce refuses records that are already past the topic's retention, and names the remedy", async () => {
  await using wire = await WireBroker.start();
  const old = [{ value: "old", timestamp: Date.now() - 30 * 86_400_000 }];
  const { code, err } = await produce(wire, "copy", old);
  assert.match(err, /past the retention.ms of copy.*kaas topics alter copy --config retention.ms=-1/);
  assert.equal(code, 1);
  assert.deepEqual(await valuesOf(wire, "copy"), []);
  assert.equal((await produce(wire, "copy --yes", old)).code, 0);

  const keeping = { "retention.ms": "-1", "cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime" };
  for (const [name, value] of Object.entries(keeping)) {
    await wire.createTopic(name, { [name]: value });
    assert.equal((await produce(wire, name, [{ ...old[0], key: "k" }])).code, 0, name);
    assert.deepEqual(await valuesOf(wire, name), ["old"]);
  }
});

Deno.test("A replay holds back uncommitted records, counts what it skips, and fails if that is all", async () => {
  await using wire = await WireBroker.start();
  const lost = [
    { diverged: true, topic: "orders", value: "a" },
    { diverged: true, topic: "orders", value: "b", uncommitted: true },
    { uncommitted: true, value: "c", topic: "orders", diverged: true },
    { value: "d", topic: "other", diverged: true },
    { schemas: [] },
  ];
  const replay = await produce(wire, "orders", lost);
  assert.equal(replay.code, 0);
  assert.deepEqual(replay.err.trim().split("\n"), [
    "Skipped 2 lines of uncommitted transactions.",
    "Skipped 1 line of topic other.",
    "Skipped 1 line of schemas.",
  ]);
  assert.deepEqual(await valuesOf(wire, "orders"), ["a"]);

  const { code, err } = await produce(wire, "ordres", lost);
  assert.match(err, /Skipped 3 lines of topic orders[^]*no committed record of topic ordres/);
  assert.equal(code, 1);
});

Deno.test("produce --json skips blank lines, as editors leave them", async () => {
  await using wire = await WireBroker.start();
  const input = '{"value":"a"}\n \t\r\n{"value":"b"}\n\n';
  const { code, err } = await startCommand(`127.0.0.1:${wire.port}`, "produce t --json", [input]).ended;
  assert.deepEqual([code, err], [0, "Skipped 2 lines without text.\n"]);
  assert.deepEqual(await valuesOf(wire, "t"), ["a", "b"]);
});
