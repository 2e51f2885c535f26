/** Parses the JSON in people's files. Its depth is bounded, since each level costs memory and a frame of the stack. */

import { parseExactJson } from "./int64.ts";

const MAX_DEPTH = 500;

/** Like {@link parseExactJson}. @throws {SyntaxError} */
export function parseInputJson(text: string): unknown {
  // Each level takes two characters, so most lines need no scan.
  if (text.length > 2 * MAX_DEPTH && isTooDeep(text)) throw new SyntaxError(`nested more than ${MAX_DEPTH} deep`);
  return parseExactJson(text);
}

function isTooDeep(text: string): boolean {
  let isInString = false;
  for (let at = 0, depth = 0; at < text.length; at++) {
    const char = text[at];
    if (char === "\\") at++;
    else if (char === '"') isInString = !isInString;
    else if (isInString) continue;
    else if (char === "]" || char === "}") depth--;
    else if ((char === "[" || char === "{") && ++depth > MAX_DEPTH) return true;
  }
  return false;
}
