/** Changes the error codes in the response of any API. Handlers share parts between responses, so these are copied. */

import { errorName } from "../../lib/base/errors.ts";

/** A response, or a struct in one. */
export type Part = Readonly<Record<string, unknown>>;

/** Most APIs call it `errorCode`. */
const CODE = /^(partition|acknowledge)?errorCode$/i;

/** Returns a response that has `errorCode` in place of each denial; the same object if there is none. */
export function withoutDenials(part: Part, errorCode: number): Part {
  const denied = codesOf(part).filter((name) => errorName(part[name] as number).endsWith("_AUTHORIZATION_FAILED"));
  return withCodes(mapChildren(part, (child) => withoutDenials(child, errorCode)), denied, errorCode);
}

/**
 * Returns a response that has `errorCode` at its lowest level, such as in each partition.
 * @param isMeant selects the parts to change, with all that is in them; null for the whole response
 */
export function withError(part: Part, errorCode: number, isMeant: ((part: Part) => boolean) | null): Part {
  const below = isMeant?.(part) ? null : isMeant;
  const copy = mapChildren(part, (child) => withError(child, errorCode, below));
  return copy !== part || below !== null ? copy : withCodes(part, codesOf(part), errorCode);
}

function codesOf(part: Part): string[] {
  return Object.keys(part).filter((name) => CODE.test(name));
}

function withCodes(part: Part, names: readonly string[], errorCode: number): Part {
  if (names.length === 0) return part;
  return { ...part, errorMessage: null, ...Object.fromEntries(names.map((name) => [name, errorCode])) };
}

/** Returns the same object if `change` has changed none of its structs. */
function mapChildren(part: Part, change: (child: Part) => Part): Part {
  let copy = part;
  for (const [name, value] of Object.entries(part)) {
    if (!Array.isArray(value)) continue;
    const changed = value.map((one) => typeof one === "object" && !ArrayBuffer.isView(one) && one ? change(one) : one);
    if (changed.some((one, at) => one !== value[at])) copy = { ...copy, [name]: changed };
  }
  return copy;
}
