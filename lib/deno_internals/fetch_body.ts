/** A request body that `fetch` does not copy. */

/**
 * Returns a view whose whole `slice` is `bytes` itself. Deno's `fetch` slices each body, and those copies took 170 MB
 * until they were collected. A stream would lose its Content-Length, and `node:https` needs more permissions.
 */
export function uncopiedBody(bytes: Uint8Array): BodyInit {
  function sameBytes(length: number) {
    return length === bytes.length ? bytes : new Uint8Array(length);
  }
  return Object.assign(bytes.subarray() as Uint8Array<ArrayBuffer>, { constructor: { [Symbol.species]: sameBytes } });
}
