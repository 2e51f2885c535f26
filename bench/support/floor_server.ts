/**
 * The least that a server on this runtime does for a small request: it reads a message, appends it to one of six files,
 * syncs, and answers with one byte. Messages that arrive during a sync share the next. See `small_requests.ts`.
 *
 *     deno run -A floor_server.ts FOLDER PORT BYTES answer|sync|blocking
 */

const [folder, port, size, mode] = Deno.args;
const zeros = new Uint8Array(16 << 20);
const logs = Array.from({ length: 6 }, (_, index) => ({ file: Deno.createSync(`${folder}/${index}`), waiting: 0 }));

async function commit(log: typeof logs[number], socket: Deno.Conn): Promise<void> {
  while (log.waiting > 0) {
    const count = log.waiting;
    const bytes = zeros.subarray(0, count * Number(size));
    if (mode === "sync") await log.file.write(bytes);
    if (mode === "blocking") log.file.writeSync(bytes);
    if (mode !== "answer") await log.file.syncData();
    await socket.write(zeros.subarray(0, count));
    log.waiting -= count;
  }
}

const listener = Deno.listen({ hostname: "127.0.0.1", port: Number(port) });
console.log("ready");
for await (const socket of listener) {
  socket.setNoDelay(true);
  const room = new Uint8Array(64 * 1024);
  for (let count, received = 0, messages = 0; (count = await socket.read(room)) !== null;) {
    for (received += count; received >= Number(size); received -= Number(size)) {
      const log = logs[messages++ % logs.length];
      if (log.waiting++ === 0) void commit(log, socket);
    }
  }
  socket.close();
}
