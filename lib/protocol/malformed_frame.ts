/**
 * The error for bytes that do not match the schema of their API and version. The error is thrown at most once per frame
 * and only closes the connection that sent the frame.
 */

/** Thrown when bytes cannot be decoded as the expected message. */
export class MalformedFrame extends Error {
  override readonly name = "MalformedFrame";

  /** `position` is the offset in the input at which decoding stopped. */
  constructor(message: string, readonly position: number, options?: ErrorOptions) {
    super(`${message} (at byte ${position})`, options);
  }
}
