/** The limit on HTTP connections, for honest and hostile clients. The server's time passes only when a test says so. */

import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { systemClock } from "../../../../lib/base/clock.ts";
import { serveHttp } from "../../../../lib/base/observability/http_server.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { needsLinux } from "../../../support/processes/programs.ts";

const LIMIT = 8;
const MAX_WAIT_MS = 5000;
const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: kaas\r\n\r\n`;

class Port {
  nowMs = 0;
  requests = 0;
  readonly reports: string[] = [];
  /** Of all timers of the server, in ms. */
  readonly delays: number[] = [];
  /** Requests for `/held` wait for this. */
  held = Promise.withResolvers<void>();
  readonly #sockets: net.Socket[] = [];
  readonly server = serveHttp({
    name: "the port",
    clock: {
      ...systemClock,
      monotonicMs: () => this.nowMs,
      schedule: (delayMs, fire) => (this.delays.push(delayMs), systemClock.schedule(delayMs, fire)),
    },
    hostname: "127.0.0.1",
    port: 0,
    maxConnections: () => LIMIT,
    maxWaitMs: MAX_WAIT_MS,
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

  /** Opens more connections than the limit, and waits until the server has noticed. */
  async crowd(sent: string, length = 5 * LIMIT) {
    const sockets = await Array.fromAsync({ length }, () => this.connect(sent));
    await until(() => this.reports.length > 0, "a report");
    return sockets;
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
  if (/connection: close/i.test(text)) socket.destroy();
  return text;
}

async function assertAnswered(sockets: readonly net.Socket[], request = ""): Promise<void> {
  for (const text of await Promise.all(sockets.map((one) => responseOf(one, request)))) assert.match(text, /200 OK/);
}

Deno.test("Over the HTTP connection limit, new connections wait for requests in flight, and all are answered", async () => {
  await using port = new Port();
  const first = await Array.fromAsync({ length: LIMIT }, () => port.connect(get("/held")));
  await until(() => port.requests === LIMIT, "the first requests");
  const later = await port.crowd(get("/held"));
  assert.equal(port.requests, LIMIT);
  port.held.resolve();
  await assertAnswered([...first, ...later]);
  assert.deepEqual(new Set(port.reports), new Set(["the bound on connections to the port: 127.0.0.1"]));
});

Deno.test("Over the HTTP connection limit, connections that are slow to send their first request stay open", async () => {
  await using port = new Port();
  const sockets = await port.crowd("");
  port.nowMs += MAX_WAIT_MS / 2;
  await Promise.all(sockets.map((one) => assertAnswered([one], get("/")).then(() => one.destroy())));
});

Deno.test("At the HTTP connection limit, an idle connection is closed rather than older, busy ones", async () => {
  await using port = new Port();
  const busy = await Array.fromAsync({ length: LIMIT - 1 }, () => port.connect(get("/held")));
  await until(() => port.requests === busy.length, "the requests");
  const idle = await port.connect(get("/"));
  await assertAnswered([idle]);
  const newConnections = await port.crowd(get("/"), 1);
  port.nowMs += MAX_WAIT_MS / 2;
  await assertAnswered(newConnections);
  assert.equal(await responseOf(idle), "");
  port.held.resolve();
  await assertAnswered(busy);
});

Deno.test("No busy HTTP connection is closed while the accept queue advances, even after maxWaitMs", async () => {
  await using port = new Port();
  let busy = await Array.fromAsync({ length: LIMIT }, () => port.connect(get("/held")));
  for (let round = 1; round <= 16; round++) {
    await until(() => port.requests === round * LIMIT, "the requests");
    port.reports.length = 0;
    const waiting = await port.crowd(get("/held"), LIMIT);
    port.nowMs += MAX_WAIT_MS / 12;
    port.held.resolve();
    port.held = Promise.withResolvers();
    await assertAnswered(busy);
    for (const socket of busy) socket.destroy();
    busy = waiting;
  }
});

Deno.test("Constantly busy HTTP clients do not starve a new connection, and none of their requests fails", async () => {
  await using port = new Port();
  const ask = async (client: Deno.HttpClient) =>
    assert.equal(await (await fetch(`http://127.0.0.1:${port.server.port}`, { method: "POST", client })).text(), "ok");
  let hasEnded = false;
  const flood = Array.from({ length: 3 * LIMIT }, async () => {
    using client = Deno.createHttpClient({});
    while (!hasEnded) await ask(client);
  });
  const probe = async () => {
    await until(() => port.requests > 50 * LIMIT && port.reports.length > 0, "the flood");
    await assertAnswered([await port.connect(get("/"))]);
  };
  await Promise.all([...flood, probe().finally(() => hasEnded = true)]);
});

const attacks = {
  "send nothing": "",
  "never finish their headers": "GET / HTTP/1.1\r\nHo",
  "never finish their body": "POST / HTTP/1.1\r\nHost: kaas\r\nContent-Length: 9\r\n\r\n1",
  "read no response": get("/endless"),
  "keep the server busy": get("/held"),
  "pipeline their requests": get("/held").repeat(100),
};
for (const [what, sent] of Object.entries(attacks)) {
  Deno.test(`HTTP clients that ${what} block no health probe, and evict no other address`, {
    ignore: needsLinux("further loopback addresses"),
  }, async () => {
    await using port = new Port();
    const neighbour = await port.connect(get("/"), "127.0.0.2");
    await assertAnswered([neighbour]);
    const hostile = await port.crowd(sent, 3 * LIMIT);
    const probe = await port.connect(get("/"));
    assert.doesNotMatch(await responseOf(neighbour, get("/")), /connection: close/i);
    using stack = new DisposableStack();
    stack.adopt(setInterval(() => port.nowMs += MAX_WAIT_MS / 2, 20), clearInterval);
    await assertAnswered([probe]);
    await assertAnswered([neighbour], get("/"));
    const displaced = hostile.slice(0, -LIMIT).map((one) => one.resume());
    await until(() => displaced.every((one) => one.destroyed), "the sockets above the limit to be closed");
    assert.ok(port.reports.every((line) => line.endsWith("127.0.0.1")));
  });
}

Deno.test("A sustained flood of HTTP connections delays new ones by maxWaitMs only once", async () => {
  await using port = new Port();
  await port.crowd(get("/held"));
  port.nowMs += MAX_WAIT_MS;
  for (let round = 0; round < 4; round++) {
    port.nowMs += MAX_WAIT_MS / 2;
    await port.crowd(get("/held"));
    await assertAnswered([await port.connect(get("/"))]);
  }
});

Deno.test("HTTP connections that are reset before they are accepted cause no accept backoff", async () => {
  await using port = new Port();
  const busy = await Array.fromAsync({ length: LIMIT }, () => port.connect(get("/held")));
  await until(() => port.requests === LIMIT, "the requests");
  const reset = await port.crowd("");
  await Promise.all(reset.map((socket) => once(socket.resetAndDestroy(), "close")));
  const probe = await port.connect(get("/"));
  port.held.resolve();
  await assertAnswered([...busy, probe]);
  assert.ok(port.delays.every((delayMs) => delayMs < 100), `${port.delays}`);
});

Deno.test("Closing the HTTP server also closes the connections that wait over its limit", async () => {
  await using port = new Port();
  const sockets = await port.crowd("");
  await port.server.close(0);
  await until(() => sockets.every((one) => one.resume().destroyed), "all sockets to be closed");
});
