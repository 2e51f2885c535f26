/**
 * The query of a call. A parameter is honored or refused. One list serves all paths, since some clients send the
 * parameters of an operation with each of its calls.
 */

import { refuseCall } from "./api.ts";

const FLAG = /^true$/i;
const NUMBER = /^-?\d+$/;
const TEXT = /^/;
/** These values ask for nothing, so any parameter may have them. */
const NEUTRAL = /^(false)?$/i;

const PARAMETERS = new Map(Object.entries({
  aliases: FLAG,
  contextPrefix: TEXT,
  // kaas's own, for clients that give the entries of Protobuf maps no position.
  skipsMapEntries: FLAG,
  defaultToGlobal: FLAG,
  deleted: FLAG,
  deletedOnly: FLAG,
  fetchMaxId: FLAG,
  force: FLAG,
  format: /^(default|resolved|serialized)$/,
  key: TEXT,
  latestOnly: FLAG,
  limit: NUMBER,
  normalize: FLAG,
  offset: NUMBER,
  permanent: FLAG,
  recursive: FLAG,
  referenceFormat: /^(default|qualified)$/,
  ruleType: TEXT,
  subject: TEXT,
  subjectPrefix: TEXT,
  value: TEXT,
  verbose: FLAG,
}));

/** @param text begins with `?`, or is empty @throws {RegistryError} */
export function parseQuery(text: string): URLSearchParams {
  const query = new URLSearchParams();
  for (const [written, value] of new URLSearchParams(text)) {
    // Confluent's Python client writes `deleted_only`.
    const name = written.replace(/_([a-z])/g, (_, letter) => letter.toUpperCase());
    if (!NEUTRAL.test(value) && !PARAMETERS.get(name)?.test(value)) {
      refuseCall("BAD_REQUEST", `kaas does not support the parameter ${written}=${value}`);
    }
    query.append(name, value);
  }
  return query;
}
