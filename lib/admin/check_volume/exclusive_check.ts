/**
 * Checks exclusive creation (O_EXCL). In each round, several contenders race to create one file. Exactly one must
 * succeed, the others must get EEXIST, and the file must contain the winner's data.
 */

import { counted } from "../../base/counted.ts";
import { DiskError, type FileHandle } from "../../volume/disk/disk.ts";
import { type Check, type CheckOutcome, failureText, mountsSuffix, type MountView } from "./check.ts";

const LEAST_ROUNDS = 50;
/** Per view. */
const CONTENDERS = 2;

export const exclusiveCheck: Check = {
  name: "exclusive-create",
  meaning: "Two brokers could both take the same name or epoch, and both believe that they lead.",
  timeFraction: 0.1,
  async run(context) {
    const views = Array.from({ length: CONTENDERS }, () => [context.own, context.other]).flat();
    let rounds = 0;
    while (context.hasRound(rounds, LEAST_ROUNDS)) {
      const fault = await race(views, `name-${rounds}`, rounds);
      rounds++;
      if (fault !== null) return { ...fault, counts: { rounds } };
    }
    const finding = `${counted(rounds, "name")}, ${views.length} contenders for each: always exactly one winner`;
    return { verdict: "pass", finding: finding + mountsSuffix(context), counts: { rounds } };
  },
};

/** Runs one round and returns null on success. `turn` selects the contender that starts first. */
async function race(views: readonly MountView[], name: string, turn: number): Promise<CheckOutcome | null> {
  const order = views.map((_, at) => (at + turn) % views.length);
  const tries = await Promise.allSettled(
    order.map((at) => views[at].disk.open(`${views[at].folder}/${name}`, "create")),
  );
  const winners: { at: number; handle: FileHandle }[] = [];
  const refusals: unknown[] = [];
  tries.forEach((one, i) => {
    if (one.status === "fulfilled") winners.push({ at: order[i], handle: one.value });
    else refusals.push(one.reason);
  });
  try {
    for (const error of refusals) {
      if (!(error instanceof DiskError) || error.kind === "no-space") throw error;
      if (error.kind !== "exists") {
        return {
          verdict: "fail",
          finding: `a losing contender got an error other than EEXIST: ${failureText(error)}`,
        };
      }
    }
    if (winners.length === 0) return { verdict: "fail", finding: "no contender could create a new file" };
    if (winners.length > 1) {
      return { verdict: "fail", finding: `${winners.length} of ${views.length} contenders all created the same name` };
    }
    await winners[0].handle.write(0, new Uint8Array([winners[0].at]));
  } finally {
    for (const { handle } of winners) await handle.close();
  }
  const { disk, folder } = views[winners[0].at];
  const bytes = await disk.readFile(`${folder}/${name}`);
  await disk.remove(`${folder}/${name}`);
  if (bytes.byteLength === 1 && bytes[0] === winners[0].at) return null;
  return { verdict: "fail", finding: "a created file does not contain its creator's data" };
}
