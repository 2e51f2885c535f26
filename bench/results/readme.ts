/** Turns `figures.json` into the README's table of waits. Pure. */

import { median } from "../support/tools.ts";
import { type Fault, FAULTS, KAAS, longestWaitIn, type Results, type Section, TWO_REPLICAS } from "./figures.ts";

const seconds = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 }).format;

/** Returns the README with its only table replaced. */
export function withCurrentWaits(readme: string, results: Results): string {
  const sections = Object.values(results).filter(({ lostBroker }) => lostBroker)
    .sort((a, b) => a.lostBroker!.partitions - b.lostBroker!.partitions);
  const rows = [
    ["Event", "The broker's partitions", "kaas", "Kafka"],
    ["---", "---", "---:", "---:"],
    ...FAULTS.flatMap((fault) =>
      sections.map((section, at) => [at === 0 ? fault.name : "", partitionsOf(section), ...waitsOf(section, fault)])
    ),
  ];
  return readme.replace(/(^\|.*\n)+/m, rows.map((cells) => `| ${cells.join(" | ")} |\n`).join(""));
}

function partitionsOf({ lostBroker }: Section): string {
  const { partitions, gigabytes } = lostBroker!;
  return partitions.toLocaleString("en") + (gigabytes > 0 ? `, with ${gigabytes} GB` : "");
}

function waitsOf({ figures }: Section, fault: Fault): string[] {
  const { rounds } = figures.find(({ name }) => name === longestWaitIn(fault))!;
  return [KAAS, TWO_REPLICAS].map((column) => `${seconds(median(rounds[column]))} s`);
}
