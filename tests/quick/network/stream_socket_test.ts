import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { FrameBuffers } from "../../../lib/network/server/frame_buffers.ts";
import { FrameReader, SMALL_TLS_BUFFER_BYTES } from "../../../lib/network/server/frame_reader.ts";
import { StreamSocket } from "../../../lib/network/stream_socket.ts";

Deno.test("StreamSocket delivers frames intact from a reused read buffer, and no large buffer is retained", async () => {
  const socket = new StreamSocket(new PassThrough());
  const reader = new FrameReader(1 << 20, new FrameBuffers(), undefined, SMALL_TLS_BUFFER_BYTES);
  const shared = new Uint8Array(5000);
  const nextFrame = async (): Promise<Uint8Array> => {
    let frame;
    while ((frame = reader.next()) === null) reader.received((await socket.read(reader.room()!))!);
    return frame;
  };
  for (const isReaderFirst of [true, false]) {
    for (const length of [1, 8188, 16_380, 16_381, 60_000, 400_000, 7]) {
      const sent = new Uint8Array(4 + length).map((_, at) => at % 251);
      new DataView(sent.buffer).setInt32(0, length);
      const waiting = isReaderFirst ? nextFrame() : null;
      for (let at = 0; at < sent.length; at += shared.length) {
        shared.set(sent.subarray(at, at + shared.length));
        socket.receive(shared.subarray(0, sent.length - at));
        if (at % 3 === 0) await null;
      }
      assert.deepEqual(await (waiting ?? nextFrame()), sent.subarray(4));
      reader.done();
      assert.ok(reader.heldBytes <= SMALL_TLS_BUFFER_BYTES);
    }
  }
  socket.close();
});
