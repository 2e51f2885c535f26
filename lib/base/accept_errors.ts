/** The errors of a listening socket. */

const CLIENT_LEFT = ["ConnectionAborted", "ConnectionReset", "NotConnected"];

/**
 * Returns whether accepting has failed because the client has given up meanwhile. The listener must then continue
 * without a pause, or a few resets a second would keep all other clients out.
 */
export function hasClientLeft(error: unknown): boolean {
  // macOS and Wine answer EINVAL when Deno asks for the address of a connection that was reset.
  return error instanceof Error && (CLIENT_LEFT.includes(error.name) || /^invalid argument/i.test(error.message));
}
