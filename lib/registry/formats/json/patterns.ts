/**
 * The validator runs patterns with JavaScript's flag `u`, which refuses much that Java, Python and JavaScript without
 * that flag accept. No pattern is compiled here, since that has no bound on its memory.
 */

/** An escape, a class, a quantifier, or a bracket that stands for itself. */
const TOKEN = /\\[pPu]\{[\w=]*\}|\\[^]|\[\^?(?:\\[^]|[^\]\\])*\]?|\{\d+(?:,\d*)?\}|[{}\]]/g;
const ANCHORS = new Map([["\\A", "^"], ["\\z", "$"], ["\\Z", "$"]]);

/** Returns a pattern with the same meaning in the syntax of the flag `u`. */
export function strictPattern(pattern: string): string {
  const strict = pattern.replace(TOKEN, (token) => {
    if (token.length === 1) return `\\${token}`;
    if (token[0] === "[") return strictClass(token);
    return ANCHORS.get(token) ?? withoutNeedlessEscape(token);
  });
  return strict.replace(/^\(\?([ims]+)\)([^]*)/, "(?$1:$2)");
}

/** In a class, a hyphen next to `\w` and similar escapes does not form a range. */
function strictClass(text: string): string {
  const tokens = text.match(/\\[pP]\{[\w=]*\}|\\?[^]/g)!;
  const isSet = (token = "") => /^\\[dswp]/i.test(token);
  return tokens.map((token, at) => {
    const isHyphen = token === "\\-" || (token === "-" && (isSet(tokens[at - 1]) || isSet(tokens[at + 1])));
    return isHyphen ? "\\-" : withoutNeedlessEscape(token);
  }).join("");
}

function withoutNeedlessEscape(token: string): string {
  return /^\\[^a-z\d^$\\.*+?()[\]{}|/]$/i.test(token) ? token[1] : token;
}
