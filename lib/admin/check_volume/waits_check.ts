/**
 * Checks how long one client waits while another changes the same folder, as brokers do when they renew and read their
 * leases. A server may hold one client up until the other has returned a delegation or a lock.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { ignoreGone } from "../../volume/disk/disk.ts";
import { type Check, mountsSuffix, type MountView, writeNew } from "./check.ts";
import { contentOf } from "./content.ts";

const LEAST_ROUNDS = 20;
/** One such wait is a warning: the machine may have paused. */
const LONG_WAIT_MS = 1000;
/** A renewal takes several operations, so long waits that recur add up to a session timeout. */
const FAILING_ROUNDS = 3;
/** After a long wait, the check continues for this long to see whether it recurs. */
const CONFIRM_MS = 12_000;

export const waitsCheck: Check = {
  name: "client-waits",
  meaning: "Brokers would lose their sessions without any failure.",
  timeFraction: 0.15,
  async run(context) {
    const { own, other, clock, boundMs, areTwoMounts } = context;
    let rounds = 0;
    let longestMs = 0;
    const slowRounds = new Set<number>();
    const confirmedAtMs = clock.monotonicMs() + CONFIRM_MS;
    const isConfirming = () => areTwoMounts && slowRounds.size > 0 && clock.monotonicMs() < confirmedAtMs;
    const hasFailed = () => slowRounds.size >= FAILING_ROUNDS || longestMs >= boundMs;
    const timed = async (operation: () => Promise<unknown>) => {
      const startMs = clock.monotonicMs();
      await operation().catch(ignoreGone);
      const tookMs = Math.round(clock.monotonicMs() - startMs);
      longestMs = Math.max(longestMs, tookMs);
      if (tookMs >= LONG_WAIT_MS) slowRounds.add(rounds);
    };
    const renew = async ({ disk, folder }: MountView, name: string, otherName: string) => {
      const next = `${folder}/${name}-${rounds}`;
      await timed(() => writeNew(disk, next, contentOf(rounds)));
      await timed(() => disk.rename(next, `${folder}/${name}`));
      await timed(() => disk.list(folder));
      await timed(() => disk.readFile(`${folder}/${otherName}`));
    };
    for (; !hasFailed() && (context.hasRound(rounds, LEAST_ROUNDS) || isConfirming()); rounds++) {
      await settleAll([renew(own, "first", "second"), renew(other, "second", "first")]);
    }
    return {
      // Through one mount, a long wait says nothing about other clients, and must not keep a broker from starting.
      verdict: hasFailed() && areTwoMounts ? "fail" : slowRounds.size > 0 ? "warn" : "pass",
      finding: `with two writers in one folder, the longest operation took ${longestMs} ms${mountsSuffix(context)}`,
      counts: { rounds, slowRounds: slowRounds.size, longestMs },
    };
  },
};
