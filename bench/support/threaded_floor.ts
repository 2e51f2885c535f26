/**
 * The least that a server with several event loops does for large batches: it reads a message, appends it to its
 * connection's file, syncs, and answers with one byte. See `workers.ts`.
 */

import { answers, freePort } from "./brokers.ts";
import { writeAll } from "./replay_server.ts";

/** A running floor server. */
export interface ThreadedFloor extends Disposable {
  readonly pid: number;
  /** Sends `count` messages on each of `connections`, which are spread over the threads. */
  load(connections: number, count: number): Promise<void>;
}

interface Plan {
  readonly folder: string;
  readonly messageBytes: number;
  /** One for each thread. */
  readonly ports: readonly number[];
}

/** Starts one in a process of its own. */
export async function startThreadedFloor(
  folder: string,
  threads: number,
  messageBytes: number,
): Promise<ThreadedFloor> {
  const ports = Array.from({ length: threads }, freePort);
  const args = ["run", "-A", import.meta.url, JSON.stringify({ folder, messageBytes, ports } satisfies Plan)];
  const child = new Deno.Command(Deno.execPath(), { args }).spawn();
  for (const port of ports) await answers(port);
  const message = new Uint8Array(messageBytes).fill(1);
  return {
    pid: child.pid,
    async load(connections, count) {
      await Promise.all(Array.from({ length: connections }, async (_, at) => {
        using socket = await Deno.connect({ hostname: "127.0.0.1", port: ports[at % threads] });
        await socket.read(new Uint8Array(1));
        for (let sent = 0; sent < count; sent++) {
          await writeAll(socket, message);
          await socket.read(new Uint8Array(1));
        }
      }));
    },
    [Symbol.dispose]: () => child.kill(),
  };
}

async function serve(connection: Deno.TcpConn, { folder, messageBytes }: Plan): Promise<void> {
  using socket = connection;
  const path = await Deno.makeTempFile({ dir: folder });
  using file = await Deno.open(path, { write: true });
  await Deno.remove(path);
  const message = new Uint8Array(messageBytes);
  for (;;) {
    await socket.write(message.subarray(0, 1));
    for (let at = 0; at < messageBytes;) {
      const count = await socket.read(message.subarray(at));
      if (count === null) return;
      at += count;
    }
    await writeAll(file, message);
    await file.syncData();
  }
}

if (import.meta.main) {
  const plan: Plan = JSON.parse(Deno.args[0]);
  const thread = Number(self.name);
  for (let other = 1; thread === 0 && other < plan.ports.length; other++) {
    new Worker(import.meta.url, { type: "module", name: `${other}` });
  }
  for await (const socket of Deno.listen({ hostname: "127.0.0.1", port: plan.ports[thread] })) {
    // A client that leaves may end its connection with an error.
    serve(socket, plan).catch(() => {});
  }
}
