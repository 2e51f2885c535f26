/** A real broker never serves wrong records after a loss, never drops valid ones, and never hides a loss. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, globSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { archived, incompleteBackup, untilLocalFrom } from "../../support/backup/support.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { LossyBroker, putBack, TWO_PER_SEGMENT } from "../../support/processes/lossy_broker.ts";
import { isAvailable, succeeds as runs } from "../../support/processes/programs.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const BATCH_BYTES = 171;
const compacted = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "1" };
const refused = { error: "CORRUPT_MESSAGE" };
const offline = { error: "KAFKA_STORAGE_ERROR" };

interface Setup {
  readonly topic?: Readonly<Record<string, string>>;
  readonly partitions?: number;
  readonly hasBackups?: boolean;
  readonly hasIncrements?: boolean;
  readonly ignore?: boolean;
}

function lossTest(name: string, setup: Setup, test: (broker: LossyBroker) => Promise<void>): void {
  Deno.test(name, { ignore: setup.ignore }, async () => {
    using store = temporaryFolder();
    const backups = {
      "backup.url": store.url,
      "remote.log.manager.task.interval.ms": "100",
      "backup.interval.ms": setup.hasIncrements ? "200" : "0",
    };
    await using broker = await LossyBroker.start({
      settings: { "log.cleaner.backoff.ms": "100", ...setup.hasBackups && backups },
    });
    await broker.wire.createTopic("t", setup.topic ?? TWO_PER_SEGMENT, setup.partitions);
    // The next base backup is then made only on request.
    if (setup.hasBackups) await broker.says("backup run");
    await test(broker);
  });
}

/** Removes all files of a segment while the broker is down. Resolves to its path, and to a copy. */
async function lose(broker: LossyBroker, stop: "kill" | "terminate", at: number) {
  const lost = { path: "", copy: "" };
  await broker.restart(stop, () => {
    lost.path = broker.segments().at(at)!;
    lost.copy = broker.copy(lost.path);
    for (const file of globSync(lost.path.replace(/log$/, "*"))) rmSync(file);
  });
  return lost;
}

function isSetAside(broker: LossyBroker, copy: string): boolean {
  return broker.setAside().some((path) => readFileSync(path).equals(readFileSync(copy)));
}

lossTest("Healing drops no records when the cleaner's checkpoint is lost", {
  hasBackups: true,
  topic: { ...compacted, "segment.bytes": String(30 * BATCH_BYTES) },
}, async (broker) => {
  const alphabet = "abcdefghijklmnopqrstuvwxyz";
  const hint = `${broker.folder}/cleaner-checkpoint.json`;
  await broker.write("abcdeabcde");
  await broker.says("backup run");
  await broker.write(alphabet.slice(5));
  await until(() => existsSync(hint) && statSync(broker.segments()[0]).size === 25 * BATCH_BYTES, "compaction");
  rmSync(hint);
  await broker.says("backup run");
  await broker.serves(alphabet);
  await broker.restart("kill");
  await broker.serves(alphabet);
  await broker.isWhole();
  assert.deepEqual(broker.setAside(), []);
});

lossTest("Records that were given up do not rejoin the log, so no backup can revert them", {
  hasBackups: true,
}, async (broker) => {
  await broker.write("ab");
  await broker.says("backup run");
  await broker.write("cdef");
  const { path, copy } = await lose(broker, "terminate", 1);
  await broker.accept(/gives up offsets 2 to 3,/);
  await broker.serves("abef");
  await broker.says("backup run");
  await broker.restart("terminate", () => putBack(copy, path));
  await broker.serves("abef");
  await broker.write("g");
  await broker.says("backup run");
  await broker.serves("abefg");
  await broker.isWhole();
  assert.ok(isSetAside(broker, copy));
});

lossTest("Aborted records are not served if their file is put back after an undelete", {}, async (broker) => {
  await broker.write("ab");
  const producer = await transactionalAt(broker.wire, "p");
  await succeeds(() => producer.produce("t", 0, [..."xyz"].map((letter) => letter.padEnd(60))));
  await succeeds(() => producer.end(false));
  await until(async () => (await broker.wire.listOffset("t", -1)).offset === 6, "the marker");
  await broker.write("cdef");
  const { path, copy } = await lose(broker, "terminate", 1);
  // The marker may come back with the file, so health must not advise deleting records yet.
  await broker.reports(/^(?![^]*delete-records)[^]*t\/0 lacks offsets 2 to 5/);
  await broker.accept(/gives up offsets 2 to 5,.* read_committed consumers stop/);
  await broker.isWhole();
  await broker.says("topics delete t --yes");
  await broker.says("topics undelete t");
  await broker.restart("terminate", () => putBack(copy, path));
  await until(() => broker.wire.fetch("t", 2).then(({ errorCode }) => errorCode === 0), "the segment to be served");
  assert.equal(await broker.says("consume t -f %k"), "abcdef");
  assert.equal(await broker.says("consume t -f %k --uncommitted"), "abcdef");
  assert.ok(isSetAside(broker, copy));
});

lossTest("No copy of a crashed leader's last segment ends its loss until a person confirms it", {
  topic: { "segment.bytes": String(4 * BATCH_BYTES) },
}, async (broker) => {
  await broker.write("abcdefgh");
  const { path, copy } = await lose(broker, "kill", 1);
  const partial = broker.copy(copy);
  truncateSync(partial, 2 * BATCH_BYTES);
  await broker.reports(/04\.log is missing/);
  await broker.serves("", offline);

  writeFileSync(path, "");
  await broker.restart("terminate");
  await broker.reports(/04\.log .*give up offsets 4 and later/);
  await broker.serves("", offline);

  putBack(partial, path);
  await broker.reports(/04\.log has offsets 4 to 5, but nothing shows/);
  await broker.serves("", offline);

  putBack(copy, path);
  await broker.accept(/has offsets 4 to 7.*uses what the file and any backup have, and gives up offsets 8 and later/);
  await broker.serves("abcdefgh");
  assert.ok(await broker.write("i") > 2 ** 31, "an offset may have been used twice");
  await broker.isWhole();
});

lossTest("kaas repair names a snapshot's copy of a missing segment", {}, async (broker) => {
  await broker.write("abcdef");
  await broker.says("snapshots create s");
  const { path } = await lose(broker, "terminate", 1);
  await broker.reports(/t\/0 lacks offsets 2 to 3/);
  await broker.repairShows(/A snapshot has \S+02\.log as \S+\/\.snapshots@kaas\/\S+02\.log\./);
  const [link] = globSync(path.replace(/\/t\/0\//, "/.snapshots@kaas/*/*/*-0."));
  putBack(link, path);
  await broker.serves("abcdef");
});

lossTest("Another partition's file is set aside, even if its size is right", { partitions: 2 }, async (broker) => {
  await broker.write("abcdef");
  await broker.write("uvwxyz", { partition: 1 });
  const foreign = broker.copy(broker.segments(1)[1]);
  const { path, copy } = await lose(broker, "terminate", 1);
  await broker.reports(/t\/0 lacks offsets 2 to 3/);
  putBack(foreign, path);
  await broker.repairShows(/02\.log has other records than before, and was set aside/);
  await broker.serves("ab", refused);
  assert.ok(isSetAside(broker, foreign));

  await broker.restart("kill", () => putBack(foreign, path));
  await broker.serves("ab", refused);
  await broker.reports(/t\/0 lacks offsets 2 to 3/);
  await until(() => broker.setAside().length === 2, "the file to be set aside again");
  putBack(copy, path);
  await broker.serves("abcdef");
  await broker.isWhole();
});

lossTest("An older copy of a compacted segment revives no deleted key", {
  topic: { ...compacted, ...TWO_PER_SEGMENT },
}, async (broker) => {
  await broker.write("ab");
  const older = broker.copy(broker.segments()[0]);
  await broker.wire.append("t", { records: [{ key: "a", value: null }] });
  await broker.write("cdef");
  await until(async () => await broker.says("consume t -f %k") === "bcdef", "the tombstone to expire");
  const { path, copy } = await lose(broker, "terminate", 0);
  await broker.restart("terminate", () => putBack(older, path));
  await broker.serves("", refused);
  await broker.reports(/t\/0 lacks offsets 0 to/);
  await broker.repairShows(/has other records than before.*and was set aside/);
  assert.ok(isSetAside(broker, older));
  putBack(copy, path);
  await broker.serves("bcdef");
  await broker.isWhole();
});

lossTest("Tiering does not remove a file that was put back in favor of the backup's damaged copy", {
  hasBackups: true,
  topic: { ...TWO_PER_SEGMENT, "remote.storage.enable": "true", "local.retention.bytes": "1" },
}, async (broker) => {
  await broker.says("configs alter --topic t --set remote.log.copy.disable=true");
  await broker.write("abcdefg");
  const path = broker.segments()[1];
  const copy = broker.copy(path);
  await broker.restart("terminate", () => truncateSync(path, BATCH_BYTES));
  await broker.serves("ab", refused);
  await incompleteBackup(broker.process);
  await broker.reports(/t\/0 lacks offsets 2 to 3/);
  const isNoticed = async () => !/lacks offsets 2 to 3: put/.test((await tryAdmin("health", broker.process)).out);
  // The segment is due before the leader has looked at the file.
  putBack(copy, path);
  await broker.says("configs alter --topic t --set remote.log.copy.disable=false");
  const isTiered = async () => (await broker.wire.listOffset("t", -4)).offset > 2;
  await until(async () => await isTiered() || await isNoticed(), "the file to be tiered or noticed");
  await broker.serves("abcdefg");
  await broker.says("backup run");
  await untilLocalFrom(broker.wire, "t", 6);
  await broker.serves("abcdefg");
  await broker.isWhole();
});

lossTest("Two flipped bits in a crashed leader's last segment cost only their batch", { topic: {} }, async (broker) => {
  await broker.write("abcdefghij");
  await broker.restart("kill", () => {
    const [path] = broker.segments();
    const bytes = readFileSync(path);
    // The batch's length now covers all later batches.
    bytes[2 * BATCH_BYTES + 10] ^= 0x10;
    bytes[2 * BATCH_BYTES + 100] ^= 0x10;
    writeFileSync(path, bytes);
  });
  await broker.reports(/00\.log is shortened or damaged/);
  await broker.serves("", offline);
  await broker.accept(/gives up offset 2,/);
  await broker.serves("abdefghij");
  assert.equal(await broker.write("k"), 10);
  await broker.isWhole();
});

lossTest("The backup heals an offline partition without a person", { hasBackups: true, topic: {} }, async (broker) => {
  await broker.write("abcdef");
  await broker.says("backup run");
  await broker.restart("kill", () => {
    const [path] = broker.segments();
    writeFileSync(path, readFileSync(path).fill(0, BATCH_BYTES, 3 * BATCH_BYTES));
  });
  await broker.serves("abcdef");
  assert.equal(await broker.write("g"), 6);
  await broker.isWhole();
  assert.match(broker.process.logs(), /segment healed from the backup/);
});

const withIncrements = { hasBackups: true, hasIncrements: true };

lossTest(
  "Incremental backups heal the segments that are newer than the base backup",
  withIncrements,
  async (broker) => {
    await broker.write("abc");
    await broker.says("backup run");
    for (const letters of ["d", "ef", "g"]) await broker.write(letters).then(() => archived(broker.process));
    await broker.restart("terminate", () => broker.segments().slice(1).forEach((path) => rmSync(path)));
    await broker.serves("abcdefg");
    assert.equal(await broker.write("h"), 7);
    await broker.isWhole();
  },
);

lossTest("Incremental backups heal a topic that no base backup has", withIncrements, async (broker) => {
  await broker.wire.createTopic("new", TWO_PER_SEGMENT);
  for (const key of "abc") await broker.wire.append("new", { records: [{ key, value: key.padEnd(100) }] });
  await archived(broker.process);
  await broker.restart("kill", () => rmSync(globSync(`${broker.process.dataFolder}/new/0/*.log`).sort()[0]));
  await broker.serves("abc", { topic: "new" });
  await broker.isWhole();
});

lossTest("Accepting a loss keeps what incremental backups have, also after another base backup", {
  ...withIncrements,
  topic: {},
}, async (broker) => {
  await broker.write("ab");
  await broker.says("backup run");
  await broker.write("cdef");
  await archived(broker.process);
  await lose(broker, "kill", 0);
  await broker.repairShows(/gives up offsets 6 and later/);
  await incompleteBackup(broker.process);
  await broker.accept(/gives up offsets 6 and later/);
  await broker.serves("abcdef");
});

lossTest("The guide's commands copy records that turn up late into a new topic", {
  ignore: !isAvailable("jq", runs("jq", "--version")),
}, async (broker) => {
  const records = [
    { key: "c", value: Uint8Array.of(0xff, 0), headers: [{ key: "h", value: "1" }] },
    { key: "d".repeat(200), value: null },
  ];
  await broker.write("ab");
  await broker.wire.append("t", { records, timestamp: 1_700_000_000_000 });
  await broker.write("ef");
  const contentOf = async (line: string) =>
    (await broker.says(`consume ${line} --json`)).trim().split("\n")
      .map((line) => ({ ...JSON.parse(line), topic: null, offset: null }));
  const expected = await contentOf("t --from 2 --until 4");
  const { copy } = await lose(broker, "terminate", 1);
  await broker.accept(/gives up offsets 2 to 3,/);
  await broker.serves("abef");

  const guide = readFileSync("docs/guides/recover-lost-records.md", "utf8");
  const [, commands] = /## Records that turn up later\n.*?```sh\n(.*?)```/s.exec(guide)!;
  putBack(copy, `${dirname(copy)}/found.log`);
  const kaas = [Deno.execPath(), ...denoArguments()].map((word) => `'${word}'`).join(" ");
  execFileSync("bash", ["-eo", "pipefail", "-c", `kaas() { ${kaas} "$@"; }\n${commands}`], {
    cwd: dirname(copy),
    env: { ...Deno.env.toObject(), KAAS_BOOTSTRAP: broker.process.bootstrap },
  });
  assert.deepEqual(await contentOf("orders-late"), expected);
});
