/**
 * The wire layout of Kafka's messages: names, types, versions, tags and defaults. The facts are generated from the
 * kafka-clients jar and committed, so that the tests that use them need no Java. After an update of the jar:
 *
 *     deno run -A tests/support/clients/protocol_facts.ts
 */

import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { installedFolder } from "./toolchain.ts";

export interface FactField {
  readonly name: string;
  readonly type: string;
  readonly versions: string;
  readonly nullableVersions?: string;
  readonly tag?: number;
  readonly taggedVersions?: string;
  readonly default?: unknown;
  readonly fields?: readonly FactField[];
}

export interface Fact {
  readonly apiKey?: number;
  readonly type: string;
  readonly name: string;
  readonly validVersions: string;
  readonly flexibleVersions?: string;
  readonly fields: readonly FactField[];
  readonly commonStructs?: readonly FactField[];
}

/** Everything else, such as the descriptions, stays in the jar. */
const KEPT_KEYS: (keyof Fact | keyof FactField)[] = [
  "name",
  "type",
  "apiKey",
  "validVersions",
  "flexibleVersions",
  "versions",
  "nullableVersions",
  "tag",
  "taggedVersions",
  "default",
  "fields",
  "commonStructs",
];

export const factsFile = new URL("../../golden/protocol_facts.json", import.meta.url);

/** Returns the text of {@link factsFile}, one message per line, from the folder of the installed Java client. */
export function generateFacts(clientFolder: string): string {
  const jar = readdirSync(`${clientFolder}/libs`).find((name) => name.startsWith("kafka-clients-"));
  using temporary = temporaryFolder();
  const unpacked = temporary.path;
  execFileSync("jar", ["xf", `${clientFolder}/libs/${jar}`, "common/message"], { cwd: unpacked });
  const folder = `${unpacked}/common/message`;
  const lines = readdirSync(folder).filter((name) => name.endsWith(".json")).sort().map((name) => {
    const withoutComments = Deno.readTextFileSync(`${folder}/${name}`).replace(/("(?:\\.|[^"\\])*")|\/\/.*/g, "$1");
    return JSON.stringify(JSON.parse(withoutComments), KEPT_KEYS);
  });
  return `[\n${lines.join(",\n")}\n]\n`;
}

if (import.meta.main) {
  Deno.writeTextFileSync(factsFile, generateFacts(installedFolder("kafka-clients-4.4") ?? Deno.exit(2)));
}
