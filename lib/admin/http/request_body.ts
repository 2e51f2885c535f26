import { Buffer } from "node:buffer";

const BODY_MS = 30_000;

/** Reads a body. Resolves to null if it is too slow, or `admits` refuses the bytes so far. */
export async function bodyOf(request: Request, admits: (size: number) => boolean): Promise<string | null> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  const sink = new WritableStream<Uint8Array>({
    write(chunk) {
      size += chunk.length;
      if (!admits(size)) throw new RangeError();
      chunks.push(chunk);
    },
  });
  try {
    await request.body?.pipeTo(sink, { signal: AbortSignal.timeout(BODY_MS) });
    return Buffer.concat(chunks).toString();
  } catch {
    return null;
  }
}
