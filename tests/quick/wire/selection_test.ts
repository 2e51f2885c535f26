/** A read that stops at an open transaction says so, and an erasure does not stop there. */

import assert from "node:assert/strict";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";

Deno.test("kaas consume and kaas erase at an open transaction", async (t) => {
  await using wire = await WireBroker.start();
  const bootstrap = `127.0.0.1:${wire.port}`;
  await wire.createTopic("open");
  await wire.append("open", batchOf(["a"], { timestamp: Date.now() }));
  const producer = await transactionalAt(wire, "payer");
  await succeeds(() => producer.produce("open", 0, ["x"]));
  await wire.append("open", batchOf(["b", "c"], { timestamp: Date.now() }));

  await t.step("consume says how much of what was asked for is held back", async () => {
    const cases: [flags: string, printed: string, heldBack: number][] = [
      ["-f %v\\n", "a", 3],
      ["--json", "a", 3],
      ['--filter value=="c"', "", 3],
      ["--from 2 --count 1", "", 2],
      ["--from -1", "a", 3],
      ["--from @0", "a", 3],
      ["--until 3", "a", 2],
      ["--group g", "a", 3],
      ["--wait 1s", "a", 3],
      ["--until 1", "a", 0],
      ["--count 1", "a", 0],
      ["--uncommitted", "a,x,b,c", 0],
    ];
    for (const [flags, printed, heldBack] of cases) {
      const command = startCommand(bootstrap, `consume open ${flags}`);
      const { code, err } = await command.ended;
      const values = command.lines().map((line) => flags === "--json" ? JSON.parse(line).value : line);
      const noted = Number(/open transaction holds back up to (\d) records of open\/0/.exec(err)?.[1] ?? 0);
      assert.deepEqual([code, values.join(), noted], [0, printed, heldBack], `${flags}: ${err}`);
    }
  });

  await t.step("erase reaches behind it, and its receipt says when, by whom and where", async () => {
    const beforeMs = Date.now();
    const receipt = JSON.parse(await startCommand(bootstrap, 'erase open --filter value=="c" --yes --json').output());
    assert.deepEqual([receipt.isComplete, receipt.partitions[0].offsets, receipt.user], [true, [3], "User:ANONYMOUS"]);
    assert.ok(receipt.erasedMs >= beforeMs - 1 && receipt.erasedMs <= Date.now() + 1);
    const text = await startCommand(bootstrap, "erase open --filter false --yes").output();
    assert.match(text, /^Erased 0 records.\nDone at \d{4}-\S+ by User:ANONYMOUS in cluster \S+\.\n/);
    assert.ok(text.includes(receipt.clusterId));
  });

  await t.step("consume is silent again once the transaction has ended", async () => {
    await succeeds(() => producer.end(true));
    await startCommand(bootstrap, "consume open --count 3 --wait 60s").output();
    assert.equal(await startCommand(bootstrap, "consume open").output(), "a\nx\nb\n");
  });
});
