import assert from "node:assert/strict";
import {
  claimCheck,
  closeToOpenCheck,
  listingCheck,
  removedFolderCheck,
  renamedCheck,
  renamedFolderCheck,
} from "../../../../lib/admin/check_volume/visibility_checks.ts";
import { type Disk, DiskError, type Entry } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { faultyDisk, folderTest, runOne } from "./support.ts";

const checks = [closeToOpenCheck, renamedCheck, listingCheck, claimCheck, renamedFolderCheck, removedFolderCheck];

folderTest("The visibility checks pass on a local folder", async (folder) => {
  for (const check of checks) {
    await Deno.mkdir(`${folder}/${check.name}`);
    const { verdict, finding, counts } = await runOne(check, `${folder}/${check.name}`, realDisk);
    assert.equal(verdict, "pass", finding);
    assert.equal(counts.rounds, 20);
  }
});

/** What `ask` said first, for `times` further questions about the same path. */
function remembering<T>(times: number, ask: (path: string) => Promise<T>): (path: string) => Promise<T> {
  const kept = new Map<string, { answer: Promise<T>; left: number }>();
  return (path) => {
    const old = kept.get(path);
    if (old !== undefined && old.left-- > 0) return old.answer;
    const answer = ask(path);
    kept.set(path, { answer, left: times });
    return answer;
  };
}

/** A mount that remembers contents, absences and listings for a while. */
function forgetful(times: number): Disk {
  return faultyDisk({
    readFile: remembering(times, (path) => realDisk.readFile(path)),
    list: remembering(times, (path) => realDisk.list(path)),
  });
}

folderTest("The close-to-open check fails if an open sees stale content, however briefly", async (folder) => {
  const late = await runOne(closeToOpenCheck, folder, realDisk, forgetful(3));
  assert.equal(late.verdict, "fail");
  assert.match(
    late.finding,
    /^a file that was written and closed was stale at the next open; the new content appeared \d+ ms later$/,
  );
  await Deno.remove(`${folder}/content`);
  const never = await runOne(closeToOpenCheck, folder, realDisk, forgetful(Infinity));
  assert.match(never.finding, /; the new content did not appear within 5000 ms$/);
  assert.match(never.meaning, /could miss the last acknowledged records/);
});

folderTest("The rename and listing checks fail if the other mount sees a name late or never", async (folder) => {
  for (const check of [renamedCheck, listingCheck, claimCheck, renamedFolderCheck]) {
    const own = `${folder}/${check.name}`;
    await Deno.mkdir(own);
    const late = await runOne(check, own, realDisk, forgetful(3));
    assert.equal(late.verdict, "fail", late.finding);
    assert.match(late.finding, /was seen \d+ ms late$/);
    assert.ok(late.counts.delayMs > 0);
    await Deno.mkdir(`${own}/again`);
    const never = await runOne(check, `${own}/again`, realDisk, forgetful(Infinity));
    assert.equal(never.verdict, "fail");
    assert.match(never.finding, /was not seen through the other mount within 5000 ms$/);
  }
});

folderTest("The rename-visible check fails if the first read returns ESTALE", async (folder) => {
  let isStale = true;
  const other = faultyDisk({
    readFile(path) {
      isStale = !isStale;
      if (!isStale) throw new DiskError("stale", "read", path);
      return realDisk.readFile(path);
    },
  });
  assert.equal((await runOne(renamedCheck, folder, realDisk, other)).verdict, "fail");
});

folderTest("The listing-visible check fails if a removed file stays in listings", async (folder) => {
  const seen = new Map<string, Entry>();
  const other = faultyDisk({
    async list(path) {
      for (const entry of await realDisk.list(path)) seen.set(entry.name, entry);
      return [...seen.values()];
    },
  });
  assert.equal((await runOne(listingCheck, folder, realDisk, other)).verdict, "fail");
});

folderTest("The folder-removed check fails if the removed folder is still usable", async (folder) => {
  const disks = {
    "opened": faultyDisk({ refresh: () => Promise.resolve() }),
    "listed": forgetful(1),
    "renamed into": faultyDisk({ rename: () => Promise.resolve() }),
  };
  for (const [use, other] of Object.entries(disks)) {
    const { verdict, finding } = await runOne(removedFolderCheck, folder, realDisk, other);
    assert.deepEqual([verdict, finding], ["fail", `a removed folder could still be ${use}`]);
    await Deno.remove(`${folder}/file`);
  }
});
