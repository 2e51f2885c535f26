/** The limit on HTTP connections, for honest and hostile clients. */

import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { systemClock } from "../../../../lib/base/clock.ts";
import { serveHttp } from "../../../../lib/base/observability/http_server.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { needsLinux } from "../../../support/processes/programs.ts";

const LIMIT = 8;
const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: kaas\r\n\r\n`;

class Port {
  requests = 0;
  readonly reports: string[] = [];
  /** Requests for `/held` wait for this. */
  readonly held = Promise.withResolvers<void>();
  readonly #sockets: net.Socket[] = [];
  readonly server = serveHttp({
    name: "the port",
    clock: systemClock,
    hostname: "127.0.0.1",
    port: 0,
    maxConnections: () => LIMIT,
    reportLimit: (setting, client) => this.reports.push(`${setting}: ${client}`),
    onError: () => new Response(null, { status: 500 }),
    answer: async (request) => {
      const { pathname } = new URL(request.url);
      this.requests++;
      await new Response(request.body).text();
      if (pathname === "/held") await this.held.promise;
      if (pathname !== "/endless") return { status: 200, headers: {}, text: "ok" };
      return new Response(new ReadableStream({ pull: (stream) => stream.enqueue(new Uint8Array(1 << 16)) }));
    },
  });

  async connect(sent = "", localAddress = "127.0.0.1") {
    const socket = net.connect({ host: "127.0.0.1", port: this.server.port, localAddress }).on("error", () => {});
    this.#sockets.push(socket);
    await once(socket, "connect");
    socket.write(sent);
    return socket;
  }

  async [Symbol.asyncDispose]() {
    this.held.resolve();
    for (const socket of this.#sockets) socket.destroy();
    await this.server.close(0);
  }
}

/** Returns the next response, or what came before the connection was closed. */
async function responseOf(socket: net.Socket, request = ""): Promise<string> {
  if (request) socket.write(request);
  let text = "";
  await until(() => (text += socket.read() ?? "").endsWith("ok") || socket.destroyed, "a response");
  return text;
}

async function assertAnswered(sockets: readonly net.Socket[], request = ""): Promise<void> {
  for (const text of await Promise.all(sockets.map((one) => responseOf(one, request)))) assert.match(text, /200 OK/);
}

Deno.test("At the HTTP connection limit, a new connection evicts the least recently used one", async () => {
  await using port = new Port();
  const [oldest, unused, ...others] = await Array.fromAsync({ length: LIMIT }, () => port.connect());
  await assertAnswered([...others, oldest], get("/"));
  assert.deepEqual(port.reports, []);
  await assertAnswered([await port.connect(get("/"))]);
  assert.equal(await responseOf(unused), "");
  await assertAnswered([...others, oldest], get("/"));
  assert.deepEqual(port.reports, ["the bound on connections to the port: 127.0.0.1"]);
});

Deno.test("HTTP connections that were closed or reset do not count against the limit", async () => {
  await using port = new Port();
  const kept = await port.connect();
  for (let round = 0; round < 3 * LIMIT; round++) {
    const socket = await port.connect(get("/"));
    await once(round % 2 === 0 ? socket.resetAndDestroy() : socket.resume().end(), "close");
    await assertAnswered([kept], get("/"));
  }
  assert.deepEqual(port.reports, []);
});

const attacks = {
  "send nothing": "",
  "never finish their headers": "GET / HTTP/1.1\r\nHo",
  "never finish their body": "POST / HTTP/1.1\r\nHost: kaas\r\nContent-Length: 9\r\n\r\n1",
  "read no response": get("/endless"),
  "keep the server busy": get("/held"),
  "pipeline their requests": get("/held").repeat(10),
};
for (const [what, sent] of Object.entries(attacks)) {
  Deno.test(`HTTP clients that ${what} block no health probe, and evict no other address`, {
    ignore: needsLinux("further loopback addresses"),
  }, async () => {
    await using port = new Port();
    const neighbour = await port.connect("", "127.0.0.2");
    const hostile = await Array.fromAsync({ length: 3 * LIMIT }, () => port.connect(sent));
    await assertAnswered([await port.connect(get("/"))]);
    await assertAnswered([neighbour], get("/"));
    // The neighbour and the probe have the other two places.
    for (const socket of hostile) socket.resume();
    await until(() => hostile.filter((one) => !one.destroyed).length === LIMIT - 2, "the evictions");
    assert.ok(port.reports.every((line) => line.endsWith("127.0.0.1")));
  });
}

Deno.test("Closing the HTTP server lets a response finish, and closes all connections", async () => {
  await using port = new Port();
  const sockets = [await port.connect(), await port.connect(get("/held"))];
  await until(() => port.requests === 1, "the request");
  const closing = port.server.close(60_000);
  port.held.resolve();
  await assertAnswered([sockets[1]]);
  await closing;
  await until(() => sockets.every((one) => one.resume().destroyed), "all sockets to be closed");
});
