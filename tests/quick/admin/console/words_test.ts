import assert from "node:assert/strict";
import { withLocalTimes } from "../../../../lib/admin/console/web/words.ts";

const TIME = "2027-01-10T10:52:22.417Z";

Deno.test("The console gives a time in the local zone, unless it is meant to be copied", () => {
  assert.match(
    withLocalTimes(`deleted at ${TIME}, so give --id 7`),
    /^deleted at 2027-01-\d\d \d\d:\d\d:22 GMT\S*, so/,
  );
  for (
    const line of [
      `give --to-datetime ${TIME} to get it`,
      `run kaas snapshots create ${TIME}`,
      `Filter: the value contains "paid ${TIME}"`,
    ]
  ) assert.equal(withLocalTimes(line), line);
});
