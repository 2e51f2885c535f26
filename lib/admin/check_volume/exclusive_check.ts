/**
 * Checks the exclusive creation on which claims rest; see `volume/disk/claim.ts`. In each round, several contenders race
 * to claim one name. Exactly one must succeed, and the others must get EEXIST.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { counted } from "../../base/counted.ts";
import { createClaim } from "../../volume/disk/claim.ts";
import { type Check, type CheckOutcome, mountsSuffix, type MountView } from "./check.ts";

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
  const contenders = views.map((_, at) => views[(at + turn) % views.length]);
  const hasWon = await settleAll(contenders.map(({ disk, folder }) => createClaim(disk, `${folder}/${name}`)));
  const winners = contenders.filter((_, at) => hasWon[at]);
  if (winners.length === 0) return { verdict: "fail", finding: "no contender could create a new name" };
  if (winners.length > 1) {
    return { verdict: "fail", finding: `${winners.length} of ${views.length} contenders all created the same name` };
  }
  await winners[0].disk.remove(`${winners[0].folder}/${name}`);
  return null;
}
