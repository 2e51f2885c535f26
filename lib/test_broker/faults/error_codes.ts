/** Changes the error codes in the response of any API. Handlers share parts between responses, so these are copied. */

import { errorName } from "../../base/errors.ts";
import { mapChildren, type Part } from "../messages.ts";

/** Most APIs call it `errorCode`. */
const CODE = /^(partition|acknowledge)?errorCode$/i;

/**
 * Returns a response with `errorCode` in it; the same object if there is no place for that.
 * @param places in place of each denial, or at the lowest level, such as in each partition
 */
export function withError(
  part: Part,
  errorCode: number,
  places: "denied" | "lowest",
): Part {
  const copy = mapChildren(part, (child) => withError(child, errorCode, places));
  const isPlace = (name: string) =>
    places === "lowest" ? copy === part : errorName(part[name] as number).endsWith("_AUTHORIZATION_FAILED");
  const names = Object.keys(part).filter((name) => CODE.test(name) && isPlace(name));
  if (names.length === 0) return copy;
  return { ...copy, errorMessage: null, ...Object.fromEntries(names.map((name) => [name, errorCode])) };
}
