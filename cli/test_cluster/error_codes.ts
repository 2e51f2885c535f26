/** Changes the error codes in the response of any API. Handlers share parts between responses, so these are copied. */

import { errorName } from "../../lib/base/errors.ts";

/** A response, or a struct in one. */
export type Part = Readonly<Record<string, unknown>>;

/** Most APIs call it `errorCode`. */
const CODE = /^(partition|acknowledge)?errorCode$/i;

/**
 * Returns a response with `errorCode` in it; the same object if there is no place for that.
 * @param isMeant selects the parts to change, with all that is in them; null for the whole response
 * @param places in place of each denial, or at the lowest level, such as in each partition
 */
export function withError(
  part: Part,
  errorCode: number,
  isMeant: ((part: Part) => boolean) | null,
  places: "denied" | "lowest",
): Part {
  const below = isMeant?.(part) ? null : isMeant;
  const copy = mapChildren(part, (child) => withError(child, errorCode, below, places));
  const isPlace = (name: string) =>
    places === "lowest" ? copy === part : errorName(part[name] as number).endsWith("_AUTHORIZATION_FAILED");
  const names = below === null ? Object.keys(part).filter((name) => CODE.test(name) && isPlace(name)) : [];
  if (names.length === 0) return copy;
  return { ...copy, errorMessage: null, ...Object.fromEntries(names.map((name) => [name, errorCode])) };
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
