/** Turns `figures.json` into the README's table of waits. Pure. */

import { median } from "../support/tools.ts";
import { FAULTS, KAAS, longestWaitIn, type Section, TWO_REPLICAS } from "./figures.ts";

const seconds = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 }).format;

/** Returns the README with its only table replaced by the waits of this section. */
export function withCurrentWaits(readme: string, { figures }: Section): string {
  const waits = FAULTS.map((fault) => figures.find(({ name }) => name === longestWaitIn(fault))!.rounds);
  const rowOf = (column: string) => [column, ...waits.map((rounds) => `${seconds(median(rounds[column]))} s`)];
  const rows = [
    ["", ...FAULTS.map(({ name }) => name)],
    ["---", ...FAULTS.map(() => "---:")],
    rowOf(KAAS),
    rowOf(TWO_REPLICAS),
  ];
  return readme.replace(/(^\|.*\n)+/m, rows.map((cells) => `| ${cells.join(" | ")} |\n`).join(""));
}
