/** NFS 4.1 as Linux mounts it by default. kaas is made for this volume, so `test:full` runs the essential cases too. */

import { isFullSize } from "../../support/full_size.ts";
import { survivesLossAmidCommits } from "./failure_cases.ts";
import { essentials, labTest, LONG_LEASE_SECONDS, version4 } from "./suite.ts";

const all = {
  ...version4,
  // Without cached attributes, no broker could keep its session at this case's round trip.
  "a leader loses power with several commits in flight": survivesLossAmidCommits,
};

labTest("NFS with the default mount options", { leaseSeconds: LONG_LEASE_SECONDS }, isFullSize ? all : essentials);
