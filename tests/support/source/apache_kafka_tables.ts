/** The result of Apache Kafka's own tests, as tables for docs/reference/compatibility.md. */

import { COMMITTED_RESULTS, type Outcome, readResults, type Result } from "../../labs/suites/apache_kafka/results.ts";
import { repositoryFolder } from "./source_files.ts";

const suites = {
  clients: "Clients",
  core: "Broker",
  tools: "Tools",
  streams: "Streams",
  connect: "Connect",
  mirrormaker: "MirrorMaker",
};

const outcomes: Record<Outcome, string> = {
  "passed": "Passed",
  "passed in part": "Passed in part",
  "internals": "Reaches into Kafka's broker",
  "missing feature": "Needs a [missing feature](limits.md#missing-features)",
  "difference": "Meets a [difference](#differences-from-kafka)",
  "skipped": "Skipped, or fails with Kafka 4.4 too",
  "failed": "Failed",
};

/** Returns the number of tests by suite and outcome, and then by reason. */
export function apacheKafkaTables(): string {
  const results = readResults(`${repositoryFolder}${COMMITTED_RESULTS}`);
  const groups = [
    ...Object.keys(suites).map((suite) => results.filter(({ test }) => test.startsWith(`${suite}/`))),
    results,
  ];
  const bySuite = Object.entries(outcomes).map(([outcome, title]) =>
    row(title, ...groups.map((group) => withOutcome(group, outcome).length.toLocaleString("en-US")))
  );
  const byReason = (["passed in part", "missing feature", "difference", "skipped"] as const).map((outcome) =>
    row(outcomes[outcome], countedReasons(withOutcome(results, outcome)))
  );
  return [
    row("Outcome", ...Object.values(suites), "All"),
    `|---|${"---:|".repeat(groups.length)}\n`,
    ...bySuite,
    "\n| Outcome | Reasons, with the number of tests |\n|---|---|\n",
    ...byReason,
  ].join("");
}

function withOutcome(results: readonly Result[], wanted: string): Result[] {
  return results.filter(({ outcome }) => outcome === wanted);
}

/** Lists the reasons, the most frequent first. What follows a colon in a reason is a detail. */
function countedReasons(results: readonly Result[]): string {
  return [...Map.groupBy(results, ({ reason }) => reason.split(": ")[0])]
    .sort(([, some], [, others]) => others.length - some.length)
    .map(([reason, tests]) => `${reason} (${tests.length})`)
    .join("; ");
}

function row(...cells: string[]): string {
  return `| ${cells.join(" | ")} |\n`;
}
