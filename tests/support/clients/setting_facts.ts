/**
 * The settings of Apache Kafka: their types and defaults, and which numbers Kafka accepts for them. The facts are
 * generated from Kafka's jars and committed, so that the tests that use them need no Java. After an update of the jars:
 *
 *     deno run -A tests/support/clients/setting_facts.ts
 */

import { execFileSync } from "node:child_process";
import { readSource, repositoryFolder } from "../source/source_files.ts";
import { installedFolder } from "./toolchain.ts";

const FACTS_FILE = "tests/golden/kafka_settings.tsv";

export interface SettingFact {
  readonly scope: "topic" | "broker" | "group";
  readonly name: string;
  readonly isInternal: boolean;
  readonly type: string;
  /** Null if the setting has no default. */
  readonly defaultText: string | null;
  /** Numbers that Kafka accepts while all other settings have their defaults. */
  readonly accepted: readonly string[];
  /** Numbers that Kafka refuses whatever the other settings are. */
  readonly refused: readonly string[];
}

export function settingFacts(): SettingFact[] {
  return readSource(FACTS_FILE).trimEnd().split("\n").map((line) => {
    const [scope, name, visibility, type, defaultText = "", accepted = "", refused = ""] = line.split("\t");
    return {
      scope: scope as SettingFact["scope"],
      name,
      isInternal: visibility === "internal",
      type,
      defaultText: defaultText === "null" || defaultText === "<none>" ? null : defaultText,
      accepted: accepted.split(",").filter(Boolean),
      refused: refused.split(",").filter(Boolean),
    };
  });
}

if (import.meta.main) {
  const jars = `${installedFolder("kafka-tools") ?? Deno.exit(2)}/libs/*`;
  const program = `${repositoryFolder}tests/clients/programs/java/src/settings/SettingFacts.java`;
  Deno.writeFileSync(`${repositoryFolder}${FACTS_FILE}`, execFileSync("java", ["-cp", jars, program]));
}
