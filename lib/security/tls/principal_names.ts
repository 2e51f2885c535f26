/** The user name of a certificate: its subject as Java spells it, passed through `ssl.principal.mapping.rules`. */

import { type Asn1, contentOf, hasTag, membersOf, oidOf, toDer } from "./der.ts";

/** The attributes that have a keyword in RFC 2253. */
const keywords: Readonly<Record<string, string>> = {
  "2.5.4.3": "CN",
  "2.5.4.6": "C",
  "2.5.4.7": "L",
  "2.5.4.8": "ST",
  "2.5.4.9": "STREET",
  "2.5.4.10": "O",
  "2.5.4.11": "OU",
  "0.9.2342.19200300.100.1.1": "UID",
  "0.9.2342.19200300.100.1.25": "DC",
};

const TELETEX_STRING = 20;

/** Formats an X.500 name like Java's `X500Principal.getName` (RFC 2253). */
export function distinguishedName(name: Asn1): string {
  return membersOf(name).map((set) => membersOf(set).map(attributeText).join("+")).reverse().join(",");
}

/** Returns the common name in an X.500 name, if there is exactly one. */
export function commonNameOf(name: Asn1): string | null {
  const found = membersOf(name).flatMap(membersOf).map(membersOf).filter(([type]) => keywords[oidOf(type)] === "CN");
  return found.length === 1 ? stringOf(found[0][1]) : null;
}

function attributeText(attribute: Asn1): string {
  const [type, value] = membersOf(attribute);
  const keyword = keywords[oidOf(type)];
  const text = keyword === undefined ? null : stringOf(value);
  if (text === null) return `${keyword ?? oidOf(type)}=#${toDer(value).toString("hex")}`;
  const escaped = text.replace(/[,=+<>#;"\\]/g, "\\$&").replaceAll("\0", "\\00");
  return `${keyword}=${escaped.replace(/^[ \r]+|(?<![ \r])[ \r]+$/g, (blanks) => blanks.replace(/./gs, "\\$&"))}`;
}

function stringOf(value: Asn1): string | null {
  if (hasTag(value, "UTF8")) return contentOf(value).toString();
  const isText = hasTag(value, "PRINTABLESTRING") || hasTag(value, "IA5STRING") || hasTag(value, "BMPSTRING") ||
    value.type as number === TELETEX_STRING;
  return isText && typeof value.value === "string" ? value.value : null;
}

/** Returns the user name for a subject; null if no rule gives one. */
export type PrincipalMapper = (subject: string) => string | null;

/** Compiles `DEFAULT` and `RULE:pattern/replacement/[LU]` entries (KIP-371). @throws {Error} if one is invalid */
export function principalMapper(text: string): PrincipalMapper {
  const entries = [...text.matchAll(/\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|$)/gy)];
  if (entries.length === 0 || entries.map(([entry]) => entry).join("") !== text) {
    throw new Error("ssl.principal.mapping.rules: expected a list of DEFAULT and RULE:pattern/replacement/[LU]");
  }
  const rules = entries.map(([, pattern = "(?s)(.*)", replacement = "$1", letterCase]) => ({
    pattern: javaPattern(pattern),
    replacement,
    letterCase,
  }));
  return (subject) => {
    for (const { pattern, replacement, letterCase } of rules) {
      const match = pattern.exec(subject);
      if (match === null) continue;
      const name = replacement.replace(
        /\\(.)|\$\{(\w+)\}|\$(\d)/g,
        (written, literal, group, number) =>
          literal ?? (number >= match.length ? written : (group ? match.groups?.[group] : match[number]) ?? ""),
      );
      return (letterCase === "L" ? name.toLowerCase() : letterCase === "U" ? name.toUpperCase() : name) || null;
    }
    return null;
  };
}

/** Compiles a pattern for whole strings. In Unicode mode, syntax that only Java has is an error instead of a mismatch. */
function javaPattern(pattern: string): RegExp {
  const [, flags = "", body] = /^\^?(?:\(\?([is]+)\))?(.*)$/s.exec(pattern)!;
  const source = body.replace(/\\(\W)/g, (_, sign) => `\\u{${sign.codePointAt(0).toString(16)}}`);
  return new RegExp(`^(?:${source})$`, `u${flags}`);
}
