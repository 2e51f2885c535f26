/** Turns `figures.json` into the README's table of waits. Pure. */

import { median } from "../support/tools.ts";
import { FAULTS, KAAS, longestWaitIn, type Results } from "./figures.ts";

/** The heading of a row, by section. */
const ROWS = { "small-failover": "12", "full-failover": "50, with 2 GB", "busy-failover": "1,000" };

const seconds = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 }).format;

/** Returns the README with that table replaced. */
export function withCurrentWaits(readme: string, results: Results): string {
  const waitsIn = (section: string) =>
    FAULTS.map((fault) => {
      const { rounds } = results[section].figures.find(({ name }) => name === longestWaitIn(fault))!;
      return `${seconds(median(rounds[KAAS]))} s`;
    });
  const rows = [
    ["The broker's partitions", ...FAULTS.map(({ name }) => name)],
    ["---", ...FAULTS.map(() => "---:")],
    ...Object.entries(ROWS).map(([section, heading]) => [heading, ...waitsIn(section)]),
  ];
  return readme.replace(
    /^\| The broker's partitions .*\n(\|.*\n)+/m,
    rows.map((cells) => `| ${cells.join(" | ")} |\n`).join(""),
  );
}
