/** Options for logs and journals that a test opens outside a broker. */

import { systemClock } from "../../../lib/base/clock.ts";
import { CommitBarrier } from "../../../lib/storage/commit_barrier.ts";

/** Shared by all tests, so a test that holds or freezes a barrier must create its own. */
export const noSession = CommitBarrier.withoutSession(systemClock);

/** For a journal whose owner is never replaced. */
export const soleOwner = { barrier: noSession, mayAcknowledge: () => true, witness: null };
