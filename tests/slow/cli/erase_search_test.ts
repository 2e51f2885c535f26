/** Searches for erasing that need a whole broker: the most matches, and those of the console. */

import assert from "node:assert/strict";
import { MAX_ERASED_RECORDS } from "../../../lib/storage/side_files/erased_records.ts";
import { startServed } from "../../clients/console/served.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { isFullSize, sized } from "../../support/full_size.ts";

Deno.test(sized("One kaas erase takes more records of a partition than other requests may have elements"), async () => {
  const count = isFullSize ? MAX_ERASED_RECORDS : 300_000;
  await using site = await startServed();
  await site.admin("topics create t --partitions 1");
  for (let left = count; left > 0; left -= 20_000) {
    await site.write("t", Array(20_000).fill({ partition: 0, value: "x" }));
  }
  await site.write("t", [{ partition: 0, value: "kept" }]);
  const receipt = JSON.parse(await site.admin('erase t --filter value=="x" --yes --json'));
  assert.deepEqual([receipt.isComplete, receipt.partitions[0].offsets.length], [true, count]);
  assert.equal(await startCommand(site.bootstrap, "consume t").output(), "kept\n");
});

Deno.test("The console's Erase matches shows what its search may have missed, and keeps that for the receipt", async () => {
  await using site = await startServed();
  await site.admin("topics create orders --partitions 1");
  await site.write("orders", ['{"id":"0042"}', '{"id":42}', '{"id":'].map((value) => ({ partition: 0, value })));
  const search = { filter: 'value.id == "0042" || value.di == 7', filterIn: "expression" } as const;
  const { messages, undecoded } = await site.search(search);
  assert.deepEqual([messages.map(({ offset }) => offset), undecoded], [[0], 1]);
  const targets = [{ topic: "orders", partition: 0 }];
  const { body: { effects, params, state } } = await site.call("eraseRecords/preview", { targets, search });
  assert.match(
    effects.join("\n"),
    /1 record \(offset 0\).*1 record could not be.*no searched record of orders has value.di/s,
  );
  const { body } = await site.call("eraseRecords", { ...params, state });
  assert.match(body.lines[0], /^The erasure is incomplete/);
  assert.match(body.error, /has value\.di/);
  assert.equal(await startCommand(site.bootstrap, "consume orders -f %o,").output(), "1,2,");
});
