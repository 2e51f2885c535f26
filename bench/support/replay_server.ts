/**
 * The least that a server on this runtime does for a consumer: it answers a Fetch that it has seen before with one write
 * from memory. Everything else goes to a broker, which must advertise this server's port and keep no fetch sessions.
 */

import { decode } from "../../lib/protocol/codec.ts";
import { parseRequestHeader, requestHeaderVersion } from "../../lib/protocol/header.ts";
import { fetchRequest } from "../../lib/protocol/messages/fetch.ts";

/** A smaller response has no records, and the broker may have waited for some. */
const MIN_REPLAYED_BYTES = 4096;

/** Serves on `port`, in this process, until it is disposed of. */
export function startReplayServer(port: number, brokerPort: number): Disposable {
  const responses = new Map<string, Uint8Array>();
  const listener = Deno.listen({ hostname: "127.0.0.1", port });
  (async () => {
    // A client that leaves ends its connection with an error.
    for await (const client of listener) serve(client, brokerPort, responses).catch(() => {});
  })();
  return listener;
}

async function serve(connection: Deno.TcpConn, brokerPort: number, responses: Map<string, Uint8Array>): Promise<void> {
  using client = connection;
  using broker = await Deno.connect({ hostname: "127.0.0.1", port: brokerPort });
  for (const socket of [client, broker]) socket.setNoDelay(true);
  for (;;) {
    const request = await readFrame(client);
    const key = fetchedOffsets(request.subarray(4));
    let response = responses.get(key);
    if (response === undefined) {
      await writeAll(broker, request);
      response = await readFrame(broker);
      if (key !== "" && response.length >= MIN_REPLAYED_BYTES) responses.set(key, response);
    }
    // Connections share the response, so the correlation id is sent apart.
    await writeAll(client, Uint8Array.of(...response.subarray(0, 4), ...request.subarray(8, 12)));
    await writeAll(client, response.subarray(8));
  }
}

/** Returns what a Fetch asks for, and "" for any other request. */
function fetchedOffsets(frame: Uint8Array): string {
  const { apiKey, apiVersion, bodyOffset } = parseRequestHeader(
    frame,
    (key, version) => key === fetchRequest.apiKey ? requestHeaderVersion(fetchRequest, version) : 1,
  );
  if (apiKey !== fetchRequest.apiKey) return "";
  return decode(fetchRequest, apiVersion, frame, bodyOffset).topics.flatMap(({ partitions }) => partitions)
    .map(({ partition, fetchOffset }) => `${partition}@${fetchOffset}`).sort().join();
}

/** Returns the next frame with its length prefix. */
async function readFrame(socket: Deno.Conn): Promise<Uint8Array> {
  const prefix = await fill(socket, new Uint8Array(4), 0);
  const frame = new Uint8Array(4 + new DataView(prefix.buffer).getInt32(0));
  frame.set(prefix);
  return await fill(socket, frame, 4);
}

async function fill(socket: Deno.Conn, bytes: Uint8Array, from: number): Promise<Uint8Array> {
  for (let at = from; at < bytes.length;) {
    const count = await socket.read(bytes.subarray(at));
    if (count === null) throw new Error("the connection has ended");
    at += count;
  }
  return bytes;
}

/** Continues short writes. */
export async function writeAll(socket: Pick<Deno.Conn, "write">, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) at += await socket.write(bytes.subarray(at));
}
