/**
 * Parses a YAML settings file. Nested keys are joined with dots, so `log.retention.ms: 1000`, `log: { retention: { ms:
 * 1000 } }` and `log-retention-ms: 1000` are equivalent. A value is a scalar or a list of scalars. Scalars keep their
 * source text, so that numbers do not lose precision.
 */

import { isAlias, isMap, isScalar, isSeq, Lexer, LineCounter, type Node, parseDocument, Parser } from "yaml";
import { MAX_SETTINGS } from "../lib/config/settings.ts";

const MAX_ALIASES = 100;
const MAX_DEPTH = 64;
const MAX_ERRORS = 10;

/** The parser's own messages quote the tag, which may be a password. */
const TAG_CODES = ["TAG_RESOLVE_FAILED", "BAD_COLLECTION_TYPE"];
const TAG_PROBLEM = "unknown YAML tag; if the value begins with !, put it in quotes";

interface Pair {
  readonly key: unknown;
  readonly value: unknown;
}

/** A setting as given in one source. `where` names the source in messages. */
export interface GivenSetting {
  readonly name: string;
  readonly values: readonly string[];
  readonly where: string;
}

/** The settings of one source, and the problems found in it. */
export interface GivenSettings {
  readonly settings: readonly GivenSetting[];
  /** In a source that was written for Kafka: the settings that kaas does not know. */
  readonly foreign?: readonly GivenSetting[];
  readonly problems: readonly string[];
}

/** Parses the text of a settings file. `path` is used only in messages. Never throws. */
export function readConfigFile(path: string, text: string): GivenSettings {
  const problem = depthProblem(text);
  if (problem !== null) return { settings: [], problems: [`${path}: ${problem}`] };
  const lines = new LineCounter();
  // The parser's search for repeated keys takes quadratic time, and a setting that is given twice is refused later.
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false, merge: true, uniqueKeys: false });
  const at = (offset: number | undefined) => offset === undefined ? path : `${path}:${lines.linePos(offset).line}`;
  // The parser only warns of an unknown tag, and drops it from the value.
  const errors = [...document.errors, ...document.warnings.filter(({ code }) => TAG_CODES.includes(code))];
  if (errors.length > 0) {
    return {
      settings: [],
      problems: errors.slice(0, MAX_ERRORS).map(({ pos, code, message }) =>
        `${at(pos[0])}: ${TAG_CODES.includes(code) ? TAG_PROBLEM : message}`
      ),
    };
  }
  const settings: GivenSetting[] = [];
  const problems: string[] = [];

  let aliases = 0;
  let entries = 0;

  function resolved(node: unknown, where: string): unknown {
    if (!isAlias(node)) return node;
    if (++aliases > MAX_ALIASES) throw new RangeError(`${where}: aliases are used more than ${MAX_ALIASES} times`);
    return node.resolve(document);
  }

  function visit(name: string, keyOffset: number | undefined, node: unknown, depth: number): void {
    const where = at((node as Node | null)?.range?.[0] ?? keyOffset);
    if (depth > MAX_DEPTH) throw new RangeError(`${where}: nested more than ${MAX_DEPTH} deep, or within itself`);
    const value = resolved(node, where);
    entries += isSeq(value) ? value.items.length : 1;
    if (entries > MAX_SETTINGS) throw new RangeError(`${where}: the file has more than ${MAX_SETTINGS} entries`);
    if (isMap(value)) return visitMap(name, value.items, depth + 1);
    const items = isSeq(value) ? value.items : [value];
    const values: string[] = [];
    for (const item of items) {
      const text = scalarText(resolved(item, where));
      if (text !== null) values.push(text);
      else problems.push(`${where}: ${name} has no value here; leave the line out for the default`);
    }
    if (values.length === items.length) settings.push({ name, values, where });
  }

  /** Replaces each `<<` by the entries of its maps. A map's own keys win, and then the earlier maps. */
  function merged(pairs: readonly Pair[]): Pair[] {
    const isMerge = ({ key }: Pair) => isScalar(key) && typeof key.value === "symbol";
    const all = pairs.filter((pair) => !isMerge(pair));
    const names = new Set(all.map(({ key }) => scalarText(key)));
    for (const { key, value } of pairs.filter(isMerge)) {
      const where = at((key as Node).range?.[0]);
      const sources = resolved(value, where);
      for (const item of isSeq(sources) ? sources.items : [sources]) {
        const map = resolved(item, where);
        if (!isMap(map)) throw new RangeError(`${where}: << takes a map, or a list of maps`);
        const added = merged(map.items).filter((pair) => !names.has(scalarText(pair.key)));
        for (const pair of added) {
          names.add(scalarText(pair.key));
          all.push(pair);
        }
      }
    }
    return all;
  }

  function visitMap(prefix: string, pairs: readonly Pair[], depth: number): void {
    for (const { key, value } of merged(pairs)) {
      const keyText = scalarText(key);
      const offset = (key as Node | null)?.range?.[0];
      if (keyText === null || keyText === "") problems.push(`${at(offset)}: expected the name of a setting`);
      else visit(prefix === "" ? keyText : `${prefix}.${keyText}`, offset, value, depth);
    }
  }

  const root = document.contents;
  if (isMap(root)) {
    try {
      visitMap("", root.items, 1);
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      return { settings: [], problems: [error.message] };
    }
  } else if (root !== null && !(isScalar(root) && root.value === null)) {
    problems.push(`${at(root.range?.[0])}: expected settings as NAME: VALUE, one per line`);
  }
  return { settings, problems };
}

/** Checks the nesting of YAML, and stops at the limit. A whole parse of deep text would take gigabytes first. */
export function depthProblem(text: string): string | null {
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    for (const _ of parser.next(lexeme));
    // The stack also holds the document, and the innermost value.
    if (parser.stack.length > MAX_DEPTH + 2) return `nested more than ${MAX_DEPTH} deep`;
  }
  return null;
}

/** Returns the source text of a scalar; `null` for other nodes and for a missing value. */
function scalarText(node: unknown): string | null {
  if (!isScalar(node) || node.value === null) return null;
  if (typeof node.value === "string") return node.value;
  return node.source ?? String(node.value);
}
