/**
 * Made `tests/golden/losses/`, with the brokers and the `kaas repair` of a checkout of 0.7.0 (commit 3ea371cd):
 *
 *     deno run -A tests/slow/upgrade/make_loss_fixtures.ts CHECKOUT
 *
 * Each archive has the folder `data`, and in `lost` the files that were taken out of it. Only the empty `.unreadable`
 * marker was not written by 0.7.0, since that takes a disk that gives I/O errors.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { batchOf } from "../../support/brokers/wire_broker.ts";
import { LossyBroker, TWO_PER_SEGMENT } from "../../support/processes/lossy_broker.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const FIXTURES = "tests/golden/losses";
const PARTITIONS = 10;
const kaas = ["run", "-A", `${Deno.args[0]}/main.ts`];

function withOldBroker(make: (broker: LossyBroker, folder: string) => Promise<void>): Promise<void> {
  return withFolder(async (folder) => {
    mkdirSync(`${folder}/lost`);
    await using broker = await LossyBroker.start({
      dataFolder: `${folder}/data`,
      command: [Deno.execPath(), ...kaas, "broker"],
    });
    broker.keepsWal = true;
    await make(broker, folder);
  });
}

function keep(folder: string, name: string, marker: string): void {
  assert.notDeepEqual(globSync(`${folder}/data/t/0/${marker}`), [], `${name} has no ${marker}`);
  const flags = ["--exclude=.ballast*", "--owner=0", "--group=0", "--numeric-owner"];
  execFileSync("tar", ["-czf", `${FIXTURES}/0.7.0-${name}.tar.gz`, ...flags, "-C", folder, "data", "lost"]);
}

function repair(folder: string): void {
  execFileSync(Deno.execPath(), [...kaas, "repair", "--yes", "--data", `${folder}/data`]);
}

function lose(folder: string, path: string): void {
  renameSync(path, `${folder}/lost/${basename(path)}`);
}

/** Writes `abcdef` to partition 0. The last letters go to all partitions, and so through the write-ahead log. */
async function writeThroughWal(broker: LossyBroker): Promise<void> {
  const { wire } = broker;
  await wire.createTopic("t", {}, PARTITIONS);
  for (let partition = 0; partition < PARTITIONS; partition++) await wire.opened("t", partition);
  await broker.write("ab", { bytes: 1 });
  for (const letter of "cdef") {
    const batches = Object.fromEntries(Array.from({ length: PARTITIONS }, (_, at) => [at, batchOf([letter])]));
    await wire.client.call(produceRequest, produceResponse, 12, wire.produceInput("t", batches));
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  assert.notDeepEqual(globSync(`${broker.folder}/*.wal`), [], "no record is in the write-ahead log");
}

mkdirSync(FIXTURES, { recursive: true });

await withOldBroker(async (broker, folder) => {
  await broker.wire.createTopic("t", TWO_PER_SEGMENT);
  await broker.write("abcdef");
  await broker.restart("terminate", () => {
    const marker = `${broker.segments().at(-1)}.unreadable`;
    writeFileSync(marker, "");
    keep(folder, "unreadable", "*.unreadable");
    Deno.removeSync(marker);
    lose(folder, broker.segments()[1]);
  });
  await broker.reports(/t\/0 lacks offsets 2 to 3/);
  await broker.write("g");
  await broker.restart("terminate", () => {
    keep(folder, "middle", "recovery-checkpoint.json");
    repair(folder);
    keep(folder, "giving-up", "given-up.json");
  });
  await broker.serves("abefg");
  await broker.reports(null);
  await broker.process.terminate();
  keep(folder, "given-up", "recovery-checkpoint.json");
});

await withOldBroker(async (broker, folder) => {
  await writeThroughWal(broker);
  await broker.restart("kill", () => lose(folder, `${folder}/data/.wal@kaas`));
  await broker.reports(/t\/0 lacks offsets/);
  console.log("after the WAL's loss, the log goes on at", await broker.write("g"));
  await broker.process.terminate();
  keep(folder, "wal", "*.awaited-*");
  await withFolder((copy) => {
    execFileSync("cp", ["-a", `${folder}/.`, copy]);
    cpSync(`${copy}/lost/.wal@kaas`, `${copy}/data/.wal@kaas`, { recursive: true });
    return Promise.resolve(keep(copy, "wal-back", "*.awaited-*"));
  });
  repair(folder);
  keep(folder, "wal-giving-up", "*.given-up-*");
});

await withOldBroker(async (broker, folder) => {
  await writeThroughWal(broker);
  await broker.restart("kill", () => lose(folder, broker.segments().at(-1)!));
  await broker.reports(/t\/0 lacks offsets/);
  console.log("after the segment's loss, the log goes on at", await broker.write("g"));
  await broker.process.terminate();
  keep(folder, "last-segment", "*.lost-*");
});
