/** What to set on each kind of file system. docs/reference/volumes.md has the trials behind this advice. */

import type { FileSystem } from "../../volume/disk/file_system.ts";
import type { CheckResult } from "./check.ts";

interface Advice {
  readonly on: readonly FileSystem[];
  /**
   * The advice applies if a check with a matching name warns or fails. Without `after`, it always applies, because no
   * check can detect the problem.
   */
  readonly after?: RegExp;
  readonly text: string;
}

const CACHE_CHECKS = /-visible$|^folder-|^close-to-open$|^append$/;

const ADVICE: readonly Advice[] = [
  { on: ["nfs"], text: "Mount with nfsvers=4.1 or later and hard, and export with sync." },
  {
    on: ["nfs"],
    text: "Keep delegations off on the server (Linux: fs.leases-enable=0 in /etc/sysctl.conf), or mount with NFS 3. " +
      "A dead machine's delegations block files for 90 s or more.",
  },
  { on: ["nfs"], after: CACHE_CHECKS, text: "Do not mount with nocto." },
  {
    on: ["ceph", "fuse"],
    text:
      "On CephFS, a dead client blocks the others until its session times out: ceph fs set NAME session_timeout 30.",
  },
  {
    on: ["ceph", "fuse"],
    text: "On CephFS, clients wait for each other's journal entries: ceph config set mds mds_early_reply false.",
  },
  {
    on: ["fuse", "other"],
    after: CACHE_CHECKS,
    text: "Turn off the client's caches of names and attributes (FUSE: entry and attribute timeouts of 0).",
  },
];

/** Returns the advice for a file system with these results, as sentences. */
export function adviceFor(fileSystem: FileSystem, checks: readonly Pick<CheckResult, "name" | "verdict">[]): string[] {
  const flawed = checks.filter(({ verdict }) => verdict === "warn" || verdict === "fail");
  return ADVICE.filter(({ on, after }) =>
    on.includes(fileSystem) && (!after || flawed.some(({ name }) => after.test(name)))
  )
    .map(({ text }) => text);
}
