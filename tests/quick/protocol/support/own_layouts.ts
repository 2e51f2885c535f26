/** The layouts of kaas's own APIs and tagged fields, as text. `deno task fixture` runs this file to record a release's. */

import { fileURLToPath } from "node:url";
import { type AnyMessage, defaultOf, type FieldSpec, type MemberSpec } from "../../../../lib/protocol/schema.ts";
import { allMessages } from "./all_messages.ts";

export const RELEASED_LAYOUTS = fileURLToPath(new URL("../../../golden/own_layouts.txt", import.meta.url));
/** API keys and tags from this number on are kaas's own. */
const FIRST_OWN = 900;

/**
 * Returns one line for the untagged fields of each version of kaas's own messages, and one for each tagged field that is
 * kaas's own. So a compatible change only adds lines.
 */
export function layoutLines(messages: readonly AnyMessage[]): string[] {
  const lines: string[] = [];
  for (const one of messages) {
    const isOwn = one.apiKey >= FIRST_OWN;
    for (let version = one.minVersion; version <= one.maxVersion; version++) {
      const title = `${one.apiKey} ${one.name} v${version}`;
      const present = (members: readonly MemberSpec[]) =>
        members.filter(({ spec }) => spec.since <= version && version <= spec.until);
      const fieldsText = (members: readonly MemberSpec[]) =>
        present(members).filter(({ spec }) => spec.tag === null).map(({ name, spec }) => `${name} ${typeText(spec)}`)
          .join(", ");
      const typeText = (spec: FieldSpec): string => {
        const nullable = version >= spec.nullableFrom ? "?" : "";
        if (spec.element !== null) return `[${typeText(spec.element)}]${nullable}`;
        return (spec.members === null ? spec.kind.replace("Exact", "") : `{${fieldsText(spec.members)}}`) + nullable;
      };
      const addTagged = (members: readonly MemberSpec[], path: string) => {
        for (const { name, spec } of present(members)) {
          if (spec.tag !== null && (isOwn || spec.tag >= FIRST_OWN)) {
            lines.push(
              `${title} tag ${spec.tag}: ${path}${name} ${typeText(spec)} = ${JSON.stringify(defaultOf(spec))}`,
            );
          }
          addTagged((spec.element ?? spec).members ?? [], `${path}${name}.`);
        }
      };
      if (isOwn) lines.push(`${title}${one.isFlexible(version) ? " flexible" : ""}: ${fieldsText(one.members)}`);
      addTagged(one.members, "");
    }
  }
  return lines.sort();
}

/** Returns the released lines that no longer hold. */
export function breaches(released: readonly string[], present: readonly string[]): string[] {
  return released.filter((line) => !present.includes(line));
}

if (import.meta.main) Deno.writeTextFileSync(RELEASED_LAYOUTS, `${layoutLines(allMessages).join("\n")}\n`);
