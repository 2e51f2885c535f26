/**
 * The tests that fail under Wine 10 by a fault of Wine, and why. `deno test --preload` with this module skips them. On
 * Windows itself they are not skipped.
 */

const REMOVAL = "Wine keeps the name of a removed file until the file is closed. NTFS has not since Windows 10 1903";
const REPLACEMENT = "Wine denies a rename onto an open file. NTFS allows that since Windows 10 1607";
const LONG_PATH = "Wine cannot return the path of an open file if that path has more than 260 characters";

/** By the end of the test's name. */
const faults: Readonly<Record<string, string>> = {
  "A deposed leader that is paused at any call of a merge cannot damage its successor's log": REPLACEMENT,
  "A deposed leader's segment swap during a takeover is interrupted, and loses no record": REPLACEMENT,
  "An append fails with KAFKA_STORAGE_ERROR after the active segment's file was removed": REMOVAL,
  "A deposed leader's resumed takeover hides no record that its successor has served": REMOVAL,
  "Records that a successor has deleted stay deleted, wherever a takeover was paused": REMOVAL,
  "Records that a successor has deleted stay deleted, wherever a deletion of records was paused": REMOVAL,
  "Records that a successor has deleted stay deleted, wherever a clean stop was paused": REMOVAL,
  "A successor that is paused at any call truncates no record that a later one has served": REMOVAL,
  // One broker still waits for the other's lock file when the test removes their folder.
  "deletes nothing that the first keeps": REMOVAL,
  "A broker with a short retention deletes nothing that a second one keeps by default": REMOVAL,
  "A second broker deletes nothing that a dynamic setting of the first alone keeps": REMOVAL,
  "A shorter retention takes effect when the last broker restarts with it": REMOVAL,
  "backup.url=none beside a broker that makes backups is reported, and remembered only when all have it": REMOVAL,
  "A broker whose clock is ahead of the volume's from its start expires nothing early": REMOVAL,
  "A folder move's final copy is complete despite coarse times from the file system": REPLACEMENT,
  "The open-file and lock checks pass on a local folder, and free space is reported": REMOVAL,
  "The atomic-rename check passes on a local folder": REPLACEMENT,
  "The atomic-rename check tolerates ESTALE, but fails on another read error": REPLACEMENT,
  "The atomic-rename check stops and fails on a write error": REPLACEMENT,
  "check-volume passes a local folder, and leaves its contents unchanged": REPLACEMENT,
  "check-volume reports two mounts only if they do not share a cache": REPLACEMENT,
  "check-volume lists the failed checks and removes its files if syncs fail": REPLACEMENT,
  "check-volume reports a test folder that it could not remove": REPLACEMENT,
  "The longest topic name goes through create, takeover, roll, delete and recreate": LONG_PATH,
  "A topic with a 249-character name survives a restart, and can be deleted and recreated": LONG_PATH,
};

const register = Deno.test;

function registerUnlessFaulty(test: string | Deno.TestDefinition, ...rest: unknown[]): void {
  const name = typeof test === "string" ? test : test.name;
  const fault = Object.entries(faults).find(([end]) => name.endsWith(end))?.[1];
  if (fault === undefined) return Reflect.apply(register, Deno, [test, ...rest]);
  console.error(`tests: IGNORED: ${fault}`);
  register({ name, ignore: true, fn() {} });
}

Reflect.set(Deno, "test", Object.assign(registerUnlessFaulty, register));
