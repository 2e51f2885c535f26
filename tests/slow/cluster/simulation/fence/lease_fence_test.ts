/** Late changes by the holder of a lease: of the lease itself, and of the controller's files. */

import assert from "node:assert/strict";
import type { Clock } from "../../../../../lib/base/clock.ts";
import { HeldLease, parseLease } from "../../../../../lib/cluster/lease/lease.ts";
import { AssignmentFile } from "../../../../../lib/cluster/membership/assignment_file.ts";
import { addressesFile } from "../../../../../lib/cluster/membership/external_addresses.ts";
import type { Disk } from "../../../../../lib/volume/disk/disk.ts";
import { readJson } from "../../../../support/volumes/json_files.ts";
import { assertFenced } from "./late_owner.ts";

const FOLDER = "/data/__cluster";
const PATH = `${FOLDER}/controller.lease`;

function acquire(disk: Disk, clock: Clock, holder: string): Promise<HeldLease> {
  return HeldLease.acquire({
    disk,
    clock,
    holder,
    path: PATH,
    incarnation: holder,
    durationMs: 2000,
    process: { host: holder, bootMs: 0, address: "" },
    holderIsGone: (lease) => lease.holder === "owner",
  });
}

const operations: Record<string, (lease: HeldLease, disk: Disk) => Promise<unknown>> = {
  "renewal": (lease) => lease.renewNow(),
  "release": (lease) => lease.release(),
  "assignment": ({ fence, epoch }, disk) =>
    new AssignmentFile(disk, FOLDER).write(fence, {
      controllerEpoch: epoch,
      assignmentVersion: 1,
      generatedAt: "",
      controller: "",
      brokers: [],
      partitions: [],
    }),
  "list of addresses": ({ fence }, disk) => addressesFile(disk, "/data").write(fence, { version: 1, addresses: [] }),
};

for (const [name, operation] of Object.entries(operations)) {
  Deno.test(`A deposed controller's late ${name} changes no file once the lease has another holder`, () =>
    assertFenced(async ({ ownerDisk, rivalDisk, clock }) => {
      await ownerDisk.makeFolder(FOLDER);
      const lease = await acquire(ownerDisk, clock, "owner");
      return {
        act: () => operation(lease, ownerDisk),
        rival: () => acquire(rivalDisk, clock, "rival"),
        check: async () => assert.equal((await readJson(rivalDisk, PATH, parseLease))?.holder, "rival"),
      };
    }));
}

Deno.test("A delayed controller candidate does not overwrite the lease of the election's winner", () =>
  assertFenced(async ({ ownerDisk, rivalDisk, clock }) => {
    await ownerDisk.makeFolder(FOLDER);
    let winner: HeldLease;
    return {
      act: () => acquire(ownerDisk, clock, "owner"),
      rival: async () => winner = await acquire(rivalDisk, clock, "rival"),
      // The winner renews while the candidate waits, and a claim deposes nobody.
      ignored: /controller\.lease/,
      async check() {
        await winner.renewNow();
        assert.deepEqual([winner.isValid(), (await readJson(rivalDisk, PATH, parseLease))?.holder], [true, "rival"]);
      },
    };
  }));
