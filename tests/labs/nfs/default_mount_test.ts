/** NFS 4.1 as Linux mounts it by default. kaas is made for this volume, so `test:full` runs the essential cases too. */

import { isFullSize } from "../../support/full_size.ts";
import { survivesLossAmidCommits, survivesLossDuringHandover } from "./failure_cases.ts";
import { type Cases, essentials, labTest, LONG_LEASE_SECONDS, version4 } from "./suite.ts";

const all: Cases = {
  ...version4,
  // Without cached attributes, no broker could keep its session at the round trips of these cases.
  "a leader loses power with several commits in flight": survivesLossAmidCommits,
  "the old leader loses power during a handover": (cluster) => survivesLossDuringHandover(cluster, "leader"),
  "the successor loses power during a handover": (cluster) => survivesLossDuringHandover(cluster, "successor"),
};

labTest("NFS with the default mount options", { leaseSeconds: LONG_LEASE_SECONDS }, isFullSize ? all : essentials);
