/**
 * The programs that Apache Kafka, the oracle and the benchmarks need, so that a missing one is named before any work.
 */

import { existsSync } from "node:fs";

const DESCRIPTIONS = {
  go: "go (Go 1.26 or later)",
  java: "java (JDK 17 or later)",
  kcat: "kcat",
  mvn: "mvn (Maven)",
  python3: "python3 (Python 3.10 or later)",
};

type Tool = keyof typeof DESCRIPTIONS;

/** Maven downloads Apache Kafka, and Java runs it. */
export const KAFKA_TOOLS: readonly Tool[] = ["java", "mvn"];

/** Describes the tools that are not on the PATH. */
export function missingTools(tools: readonly Tool[]): string[] {
  const folders = Deno.env.get("PATH")?.split(":") ?? [];
  return tools.filter((tool) => !folders.some((folder) => existsSync(`${folder}/${tool}`)))
    .map((tool) => DESCRIPTIONS[tool]);
}

/** Exits with code 2 and a line that names the missing tools, if there are any. */
export function requireTools(task: string, tools: readonly Tool[]): void {
  const missing = missingTools(tools);
  if (missing.length === 0) return;
  console.error(`${task}: not on the PATH: ${missing.join(", ")}`);
  Deno.exit(2);
}
