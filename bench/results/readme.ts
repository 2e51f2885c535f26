/** Turns `figures.json` into the README's table of waits. Pure. */

import { median } from "../support/tools.ts";
import {
  type Fault,
  FAULTS,
  idleBefore,
  KAAS,
  longestWaitIn,
  type Results,
  type Section,
  TWO_REPLICAS,
} from "./figures.ts";

/** With less idle CPU before the fault, a wait is marked. */
const SHORT_OF_CPU_PERCENT = 20;

const seconds = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 }).format;

/** Returns the README with its only table replaced. */
export function withCurrentWaits(readme: string, results: Results): string {
  const sections = Object.values(results).filter(({ lostBroker }) => lostBroker)
    .sort((a, b) => a.lostBroker!.partitions - b.lostBroker!.partitions);
  const rows = [
    ["Its partitions", "Records/s", ...FAULTS.map(({ name }) => name)],
    ["---", "---:", ...FAULTS.map(() => "---:")],
    ...sections.map((section) => [...loadOf(section), ...FAULTS.map((fault) => waitsOf(section, fault))]),
  ];
  return readme.replace(/(^\|.*\n)+/m, rows.map((cells) => `| ${cells.join(" | ")} |\n`).join(""));
}

function loadOf({ lostBroker }: Section): string[] {
  const { partitions, gigabytes, recordsPerSecond } = lostBroker!;
  const content = gigabytes > 0 ? `, holding ${gigabytes} GB` : "";
  return [partitions.toLocaleString("en") + content, recordsPerSecond.toLocaleString("en")];
}

function waitsOf({ figures }: Section, fault: Fault): string {
  const [ofKaas, ofKafka] = [KAAS, TWO_REPLICAS].map((column) => {
    const roundsOf = (name: string) => figures.find((figure) => figure.name === name)!.rounds[column];
    const mark = median(roundsOf(idleBefore(fault))) < SHORT_OF_CPU_PERCENT ? "†" : "";
    // A median would hide a round in which the client waited for its own timeout.
    const waits = roundsOf(longestWaitIn(fault));
    const range = new Set([Math.min(...waits), Math.max(...waits)].map(seconds));
    return [...range].join("–") + mark;
  });
  return `**${ofKaas}** (${ofKafka})`;
}
