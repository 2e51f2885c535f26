import assert from "node:assert/strict";
import { OtherVolumeError } from "../../../../lib/admin/check_volume/run.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { checkAll, diskWithHandles, faultyDisk, folderTest, HastyClock } from "./support.ts";

const namesIn = (folder: string) => [...Deno.readDirSync(folder)].map((entry) => entry.name);

folderTest("check-volume passes a local folder, and leaves its contents unchanged", async (folder) => {
  await Deno.writeTextFile(`${folder}/mine`, "x");
  const begun: string[] = [];
  const report = await checkAll(folder, { onBegin: (name) => begun.push(name) });
  const mayWarn = Deno.build.os === "linux" ? ["free-space"] : ["free-space", "file-names"];
  const notPassed = report.checks.filter((one) => one.verdict !== "pass" && !mayWarn.includes(one.name));
  assert.deepEqual(notPassed, []);
  assert.deepEqual([report.usable, report.twoMounts, report.leftover], [true, false, null]);
  assert.match(report.verdict, /^this volume can be used; .*sharing it between machines was not tested/);
  assert.deepEqual(begun, [...report.checks.slice(1), ...report.latencies].map((one) => one.name));
  assert.deepEqual(namesIn(folder), ["mine"]);
});

folderTest("check-volume reports two mounts only if they do not share a cache", async (folder) => {
  const second = { disk: faultyDisk({}), folder: `${folder}/.` };
  const apart = await checkAll(folder, { second: { ...second, sharesCache: false } });
  assert.deepEqual([apart.twoMounts, apart.secondMount], [true, `${folder}/.`]);
  assert.match(apart.verdict, /^this volume can be used/);
  assert.doesNotMatch(apart.verdict, /--second-mount/);
  assert.match(apart.checks[1].finding, /\(through two mounts\)$/);
  const shared = await checkAll(folder, { second: { ...second, sharesCache: true } });
  assert.equal(shared.twoMounts, false);
  assert.match(shared.verdict, /--second-mount/);
});

folderTest("check-volume throws OtherVolumeError if the second mount shows a different folder", async (folder) => {
  await Deno.mkdir(`${folder}/a`);
  await Deno.mkdir(`${folder}/b`);
  const second = { disk: realDisk, folder: `${folder}/b`, sharesCache: false };
  await assert.rejects(checkAll(`${folder}/a`, { second }), OtherVolumeError);
  assert.deepEqual([namesIn(`${folder}/a`), namesIn(`${folder}/b`)], [[], []]);
});

folderTest("check-volume reports a read-only volume as unusable, and skips the other checks", async (folder) => {
  const cause = new Error("Read-only file system (os error 30): mkdir '/x/y'");
  const disk = faultyDisk({
    makeFolder: (path) => Promise.reject(new DiskError("permission", "make folder", path, { cause })),
  });
  const report = await checkAll(folder, { disk });
  assert.deepEqual([report.usable, report.verdict], [false, "this volume must not be used: writable"]);
  assert.equal(report.checks[0].finding, "make folder failed: Read-only file system (os error 30)");
  assert.ok(report.checks.slice(1).every((one) => one.verdict === "not-tested"));
  assert.ok(report.checks.length > 10);
});

folderTest("check-volume only warns of a full volume, so that brokers can start and free space", async (folder) => {
  const full = (path: string) => Promise.reject(new DiskError("no-space", "write", path));
  const disks = [
    faultyDisk({ makeFolder: full }),
    faultyDisk({ open: full }),
    diskWithHandles((handle) => ({ write: () => full(handle.path) })),
  ];
  for (const disk of disks) {
    const report = await checkAll(folder, { disk });
    assert.match(report.verdict, /^this volume can be used; see the warnings/);
    assert.match(report.checks.find((one) => one.verdict === "warn")!.finding, /the volume is full/);
    assert.deepEqual(namesIn(folder), []);
  }
});

folderTest("check-volume lists the failed checks and removes its files if syncs fail", async (folder) => {
  const disk = diskWithHandles((handle) => ({
    sync: () => Promise.reject(new DiskError("io", "sync", handle.path)),
  }));
  const report = await checkAll(folder, { disk });
  assert.equal(report.usable, false);
  assert.match(report.verdict, /^this volume must not be used: fsync, .*write-sync/);
  assert.deepEqual(namesIn(folder), []);
});

folderTest("check-volume removes its files when it is aborted during a check", async (folder) => {
  for (const moment of ["atomic-rename", "exclusive-create", "close-to-open", "append", "list"]) {
    const stop = new AbortController();
    const onBegin = (name: string) => void (name === moment && stop.abort(new Error("enough")));
    await assert.rejects(checkAll(folder, { signal: stop.signal, onBegin }), /enough/);
    assert.deepEqual(namesIn(folder), [], moment);
  }
});

folderTest("check-volume reports a test folder that it could not remove", async (folder) => {
  const disk = faultyDisk({
    remove(path, options) {
      if (/~\w+$/.test(path)) throw new DiskError("io", "remove", path);
      return realDisk.remove(path, options);
    },
  });
  const { leftover, usable } = await checkAll(folder, { disk });
  assert.deepEqual([leftover, usable], [`${folder}/${namesIn(folder)[0]}`, true]);
});

folderTest(
  "check-volume fails within a minute, with advice for CephFS, if one mount blocks the other",
  async (folder) => {
    const clock = new HastyClock();
    const disk = faultyDisk({ list: (path) => (clock.schedule(5000, () => {}), realDisk.list(path)) });
    const report = await checkAll(folder, { clock, fileSystem: "ceph", second: { disk, folder, sharesCache: false } });
    assert.match(report.verdict, /must not be used: client-waits/);
    assert.ok(clock.monotonicMs() < 60_000);
    assert.match(report.advice.join(), /mds_early_reply/);
    assert.doesNotMatch(report.advice.join(), /NFS/);
  },
);
