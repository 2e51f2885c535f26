import { Buffer } from "node:buffer";
import { limitReached } from "../../base/client.ts";
import type { HttpRequest } from "../../base/observability/http_handler.ts";

const BODY_MS = 30_000;

/**
 * Reads a body. Resolves to null if it is too slow, or `admits` refuses the bytes so far.
 * @param bound the name under which a slow body is reported
 */
export async function bodyOf(
  request: HttpRequest,
  admits: (size: number) => boolean,
  bound: string,
): Promise<string | null> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  const sink = new WritableStream<Uint8Array>({
    write(chunk) {
      size += chunk.length;
      if (!admits(size)) throw new RangeError();
      chunks.push(chunk);
    },
  });
  const signal = AbortSignal.timeout(BODY_MS);
  try {
    await request.body?.pipeTo(sink, { signal });
    return Buffer.concat(chunks).toString();
  } catch {
    if (signal.aborted) limitReached(bound);
    return null;
  }
}
