/** Holds what the commands say about a folder, while no broker runs, against what the next leader finds there. */

import { findDamage } from "../../../../../lib/admin/repair.ts";
import { difference, offsetsText, rangesFrom } from "../../../../../lib/base/offset_range.ts";
import { ACCEPTED_LOSS_NAME } from "../../../../../lib/partition_state.ts";
import { readExpectedLog, surveyFolder } from "../../../../../lib/storage/inspection/survey.ts";
import { type Loss, recordedLosses, shownOffsets } from "../../../../../lib/storage/repair/loss_report.ts";
import { Violation } from "./model.ts";
import type { World } from "./world.ts";

const FOLDER = "data/t/0";

/** Asks the commands. Returns the check to run once a broker has started. */
export async function askCommands(world: World): Promise<() => Promise<void>> {
  const { disk, files, random, settings } = world;
  // The commands know nothing of the backup or of a broker's read errors, and a pending request changes the files.
  const isComparable = !settings!["backup.url"] && world.activeFaults.length === 0 && world.epoch > 0;
  if (!isComparable || files.get(ACCEPTED_LOSS_NAME)) return () => Promise.resolve();
  const compacts = `${settings!["log.cleanup.policy"]}`.includes("compact");
  const { losses: verified } = await surveyFolder(disk, FOLDER, { readsAll: true, compacts });
  const { logStartOffset, givenUp } = await readExpectedLog(disk, FOLDER);
  const textOf = (loss: Loss) =>
    `${loss.segment} (${offsetsText(difference(rangesFrom(shownOffsets(loss), logStartOffset), givenUp))})`;
  // Only a read finds other damage.
  const isEvident = verified.some(({ segment }) => !files.get(segment));
  const damages = await findDamage({ disk, random, dataFolder: "data" });
  const repair = damages.find((damage) => damage.files.includes(FOLDER));
  const disagree = (what: string) => {
    throw new Violation("agreement", `--verify finds ${verified.map(textOf).join() || "no loss"}, but ${what}`);
  };
  const hadReadError = (await recordedLosses(disk, FOLDER)).some(({ mayPass }) => mayPass);
  if (repair && !hadReadError && verified.length === 0) disagree(`kaas repair says: ${repair.effect}`);
  return async () => {
    if (world.broker === null) return;
    const { partition } = world.broker;
    if (partition.failedToOpen && verified.length === 0) disagree(`the partition ${partition.failure}`);
    if (isEvident && !repair) disagree("kaas repair finds none");
    if (isEvident && world.problems.length === 0) disagree("the broker is healthy");
    const recorded = (await recordedLosses(disk, FOLDER)).map(textOf);
    const other = recorded.find((text) => !verified.map(textOf).includes(text));
    if (other) disagree(`the leader has recorded ${other}`);
  };
}
