/** The losses that 0.7.0 has recorded can still be ended. `make_loss_fixtures.ts` says how the folders were made. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, globSync } from "node:fs";
import { until } from "../../support/processes/broker_process.ts";
import { LossyBroker, putBack } from "../../support/processes/lossy_broker.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const FIRST = "00000000-00000000000000000000.log";
const MIDDLE = "00000000-00000000000000000002.log";
const OLD_MARKERS = ["*.awaited-*", "*.given-up*", "*.lost-*", "*.unreadable", "given-up.json"];
const refused = { error: "CORRUPT_MESSAGE" };

/**
 * `end` ends the loss, and gets the folder with the lost files. Consumers must then get `letters`, also after a restart.
 * The letter `g` was written after the loss.
 */
function lossTest(fixture: string, what: string, letters: string, end: (broker: LossyBroker, lost: string) => unknown) {
  Deno.test(`The folder 0.7.0-${fixture}: ${what}`, async () => {
    using folder = temporaryFolder();
    execFileSync("tar", ["-xzf", `tests/golden/losses/0.7.0-${fixture}.tar.gz`, "-C", folder.path]);
    await using broker = await LossyBroker.start({ dataFolder: `${folder.path}/data` });
    await end(broker, `${folder.path}/lost`);
    await broker.serves(letters);
    await broker.isWhole();
    await broker.write("h");
    await broker.restart("terminate");
    await broker.serves(`${letters}h`);
    await broker.isWhole();
    const markers = () => globSync(OLD_MARKERS.map((pattern) => `t/*/${pattern}`), { cwd: broker.process.dataFolder });
    await until(() => markers().length === 0, "the old markers to go", 10_000).catch(() => {});
    assert.deepEqual(markers(), []);
  });
}

async function lacksMiddle(broker: LossyBroker): Promise<void> {
  await broker.serves("ab", refused);
  await broker.serves("efg", { from: 4 });
  await broker.reports(/t\/0 lacks offsets 2 to 3/);
  await broker.repairShows(/02\.log is missing.*gives up offsets 2 to 3,/);
}

lossTest("middle", "a segment that is put back is served once it is confirmed", "abcdefg", async (broker, lost) => {
  await lacksMiddle(broker);
  putBack(`${lost}/${MIDDLE}`, `${broker.folder}/${MIDDLE}`);
  await broker.repairShows(/has offsets 2 to 3, but nothing shows that it is the lost file/);
  await broker.serves("ab", refused);
  await broker.accept(/uses what the file and any backup have\./);
});

lossTest("middle", "the loss can be accepted", "abefg", async (broker) => {
  await lacksMiddle(broker);
  await broker.accept(/gives up offsets 2 to 3/);
});

lossTest("giving-up", "a request to give records up is carried out", "abefg", () => {});

lossTest("given-up", "records that were given up do not return", "abefg", async (broker, lost) => {
  await broker.serves("abefg");
  await broker.isWhole();
  await broker.restart("terminate", () => putBack(`${lost}/${MIDDLE}`, `${broker.folder}/${MIDDLE}`));
});

lossTest("unreadable", "a file that can be read again needs no person", "abcdef", () => {});

async function lacksWal(broker: LossyBroker): Promise<void> {
  await broker.serves("abc", refused);
  await broker.serves("g", { from: 2 ** 31 + 3 });
  await broker.reports(/t\/0 lacks offsets 3 to/);
  await broker.repairShows(/In t\/0, .*gives up offsets 3 /);
}

/** Waits for all partitions, since one run of `kaas repair` is to end all their losses. */
async function confirmWal(broker: LossyBroker): Promise<void> {
  await broker.repairShows(/(has offsets 0 to \d, but nothing shows.*){10}/s);
  await broker.serves("", { error: "KAFKA_STORAGE_ERROR" });
  await broker.accept(/In t\/0, .*has offsets 0 to 5.*uses what the file and any backup have, and gives up offsets 6 /);
}

lossTest("wal", "the loss can be accepted", "abcg", async (broker) => {
  await lacksWal(broker);
  await broker.accept(/(gives up.*){10}/s);
});

lossTest("wal", "a write-ahead log that is put back is used at the next start", "abcdefg", async (broker, lost) => {
  await lacksWal(broker);
  await broker.restart("terminate", () => cpSync(lost, broker.process.dataFolder, { recursive: true }));
  await confirmWal(broker);
});

lossTest("wal-back", "the records of the write-ahead log are served once they are confirmed", "abcdefg", confirmWal);

lossTest("wal-giving-up", "a request to give records up is carried out", "abcg", () => {});

lossTest("last-segment", "the segment is completed from the .lost- file", "abcdefg", async (broker, lost) => {
  await broker.serves("", refused);
  await broker.repairShows(/00\.log is missing.*gives up offsets 0 /);
  putBack(`${lost}/${FIRST}`, `${broker.folder}/${FIRST}`);
  await broker.accept(/has offsets 0 to 5.*uses what the file and any backup have, and gives up offsets 6 /);
});

lossTest("last-segment", "accepting the loss keeps the .lost- file under another name", "g", async (broker) => {
  await broker.serves("", refused);
  await broker.accept(/00\.log is missing.*gives up offsets 0 /);
  await until(() => broker.setAside().length > 0, "the file to be set aside");
});
