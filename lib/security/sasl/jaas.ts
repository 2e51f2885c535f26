/** Reads Kafka's `sasl.jaas.config`. */

/** Returns the options in `MODULE required name="value" …;`. */
export function jaasOptions(config: string): Map<string, string> {
  const options = new Map<string, string>();
  const commentOrOption =
    /\/\*.*?\*\/|\/\/[^\n]*|"?([^\s="/]+)"?\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))/gs;
  for (const [, name, double, single, bare] of config.matchAll(commentOrOption)) {
    if (name !== undefined) options.set(name, (double ?? single ?? bare).replace(/\\(.)/gs, "$1"));
  }
  return options;
}
