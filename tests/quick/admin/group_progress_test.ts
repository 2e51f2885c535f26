import assert from "node:assert/strict";
import { progressOf } from "../../../lib/admin/operations/group_progress.ts";

const lag = (lag, lagSeconds, stillSeconds, silentSeconds) => ({ lag, lagSeconds, stillSeconds, silentSeconds });

Deno.test("A group is judged by its worst partition, and not at all where that is unknown", () => {
  const done = lag(0, 0, null);
  const cases = [
    ["Stable", [done], "caught up"],
    ["Stable", [lag(1, 0, 3600)], "caught up"],
    // A record has just arrived in a partition that was idle.
    ["Stable", [lag(1, 2, 3600)], "behind"],
    ["Stable", [done, lag(9, 600, 5)], "slow"],
    ["Stable", [lag(9, 600, 5), lag(1, 600, 600), lag(null, null, null)], "stuck"],
    ["Empty", [lag(1, 600, 600)], "stopped"],
    ["Empty", [lag(1, 600, 600, 600)], "stopped"],
    // A consumer with assign() is no member, but repeats its commit.
    ["Empty", [lag(1, 600, 600, 4)], "stuck"],
    ["Stable", [lag(1, null, 600)], "stuck"],
    ["Stable", [lag(1, null, 5)], "behind"],
    ["Stable", [lag(1, 600, null)], "behind"],
    ["Stable", [done, lag(null, null, null)], null],
    ["Stable", [], null],
  ];
  for (const [state, partitions, expected] of cases) assert.equal(progressOf(state, partitions), expected);
});
