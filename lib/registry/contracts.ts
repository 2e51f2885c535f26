/** How a new version gets its metadata and rules, and the hashes that identify a schema. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { type Contract, type Metadata, refuseCall, type RuleSet, type SchemaContent } from "./api.ts";
import type { Config } from "./bodies.ts";
import { withSortedKeys } from "./formats/json_text.ts";

const VERSION_PROPERTY = "confluent:version";
const PHASES = ["migrationRules", "domainRules", "encodingRules"] as const;
const MIGRATION_MODES: unknown[] = ["UPGRADE", "DOWNGRADE", "UPDOWN"];
const OTHER_MODES: unknown[] = ["WRITE", "READ", "WRITEREAD"];

/** Refuses rules that no client would run, or that would replace each other. @throws {RegistryError} */
export function checkRules(ruleSet: RuleSet | undefined): void {
  for (const phase of PHASES) {
    const modes = phase === "migrationRules" ? MIGRATION_MODES : OTHER_MODES;
    const names = new Set<string | undefined>();
    for (const { name, mode = "WRITEREAD" } of ruleSet?.[phase] ?? []) {
      if (names.has(name)) refuseCall("INVALID_RULES", `${phase}: two rules have the name ${name}`);
      if (!modes.includes(mode)) {
        refuseCall("INVALID_RULES", `${phase}: the mode of ${name} must be one of ${modes.join(", ")}`);
      }
      names.add(name);
    }
  }
}

/** Merges the config's defaults, the given values or else those of the previous version, and the config's overrides. */
export function mergedContract(given: Contract, previous: Contract | undefined, config: Config): Contract {
  const metadata = [config.defaultMetadata, given.metadata ?? previous?.metadata, config.overrideMetadata];
  const ruleSets = [config.defaultRuleSet, given.ruleSet ?? previous?.ruleSet, config.overrideRuleSet];
  return { metadata: metadata.reduce(mergedMetadata), ruleSet: ruleSets.reduce(mergedRules) };
}

/** Sets the property in which a contract names its version, if the contract has that property or `adds` is set. */
export function withVersion(contract: Contract, version: number, adds: boolean): Contract {
  if (!adds && contract.metadata?.properties?.[VERSION_PROPERTY] === undefined) return contract;
  return {
    ...contract,
    metadata: mergedMetadata(contract.metadata, { properties: { [VERSION_PROPERTY]: `${version}` } }),
  };
}

/** Returns a hash that is equal for equal contracts, and "" for an empty contract. */
export function contractHashOf({ metadata, ruleSet }: Contract): string {
  const parts = Object.entries(withSortedKeys({ ...metadata, ...ruleSet }))
    .filter(([, value]) => Object.keys(value ?? {}).length > 0);
  return parts.length === 0 ? "" : hashOf(parts);
}

export function hashOf(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("base64url");
}

/** Returns the MD5 of a schema and its references, as Confluent does. `salt` stands for all else that sets it apart. */
export function guidOf({ schema, references = [] }: SchemaContent, salt: string): string {
  const hash = createHash("md5").update(schema);
  for (const { name, subject, version } of references) {
    hash.update(name).update(subject).update(Buffer.from(version.toString(16).padStart(8, "0"), "hex"));
  }
  return hash.update(salt).digest("hex").replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

function mergedMetadata(first: Metadata | undefined, second: Metadata | undefined): Metadata | undefined {
  if (!first || !second) return first ?? second;
  return {
    tags: (first.tags ?? second.tags) && { ...first.tags, ...second.tags },
    properties: (first.properties ?? second.properties) && { ...first.properties, ...second.properties },
    sensitive: (first.sensitive ?? second.sensitive) && [...new Set(first.sensitive).union(new Set(second.sensitive))],
  };
}

/** A later rule replaces an earlier rule of the same name. */
function mergedRules(first: RuleSet | undefined, second: RuleSet | undefined): RuleSet | undefined {
  if (!first || !second) return first ?? second;
  const merged = { ...first, ...second };
  for (const phase of PHASES) {
    const later = second[phase] ?? [];
    const names = new Set(later.map(({ name }) => name));
    merged[phase] &&= [...first[phase]?.filter(({ name }) => !names.has(name)) ?? [], ...later];
  }
  return merged;
}
