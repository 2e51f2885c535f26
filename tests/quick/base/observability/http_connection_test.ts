/** What one connection can make the server hold, with and without TLS. */

import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import tls from "node:tls";
import { bodyOf } from "../../../../lib/admin/http/request_body.ts";
import { systemClock } from "../../../../lib/base/clock.ts";
import type { HttpHandler, HttpTls } from "../../../../lib/base/observability/http_handler.ts";
import { serveHttp } from "../../../../lib/base/observability/http_server.ts";
import { flowControlOf } from "../../../../lib/deno_internals/tls_socket.ts";
import { issueCertificate } from "../../../../lib/security/tls/issuing.ts";
import { TlsPolicy } from "../../../../lib/security/tls/tls_policy.ts";
import { until } from "../../../support/processes/broker_process.ts";

const LIMIT = 8;
const MIB = 1 << 20;
/** Above what the kernel buffers for a connection on loopback. */
const MAX_BUFFERED_BYTES = 48 * MIB;
const GET = "GET / HTTP/1.1\r\nHost: kaas\r\n\r\n";
const post = (length: number) => `POST / HTTP/1.1\r\nHost: kaas\r\nContent-Length: ${length}\r\n\r\n`;
const textOf = (text: string) => ({ status: 200, headers: {}, text });

const identity = await issueCertificate({ commonName: "kaas", issuer: null, nowMs: Date.now(), days: 1 });
const secured: HttpTls = { identity, policy: new TlsPolicy(["TLSv1.2", "TLSv1.3"], []), onRenewal() {} };

async function connected(settings: HttpTls | undefined, answer: HttpHandler["answer"]) {
  const server = serveHttp({
    name: "the port",
    clock: systemClock,
    hostname: "127.0.0.1",
    port: 0,
    tls: settings,
    maxConnections: () => LIMIT,
    reportLimit() {},
    answer,
    onError: () => new Response("failed", { status: 500 }),
  });
  const address = { host: "127.0.0.1", port: server.port };
  const tcp = net.connect(address);
  await once(tcp, "connect");
  const socket = settings ? tls.connect({ socket: tcp, rejectUnauthorized: false }) : tcp;
  if (settings) await once(socket, "secureConnect");
  let text = "";
  socket.on("error", () => {});
  return {
    socket,
    tcp,
    /** Reads until all that has arrived matches. */
    expect: (wanted: RegExp) => until(() => wanted.test(text += socket.read() ?? ""), `${wanted}`),
    async [Symbol.asyncDispose]() {
      socket.destroy();
      await server.close(0);
    },
  };
}

/** Resolves to a count once it has stopped growing, or has exceeded what may be buffered. */
async function settled(count: () => number): Promise<number> {
  let before;
  do {
    before = count();
    await delay(200);
  } while (count() > before && count() <= MAX_BUFFERED_BYTES);
  return count();
}

/** Writes `piece` for as long as the server takes it. Resolves to the number of bytes. */
function flood(socket: net.Socket, piece: string): Promise<number> {
  let bytes = 0;
  const write = (error?: Error | null) => {
    if (error || bytes > MAX_BUFFERED_BYTES) return;
    bytes += piece.length;
    socket.write(piece, write);
  };
  write();
  return settled(() => bytes);
}

for (const [scheme, settings] of Object.entries({ http: undefined, https: secured })) {
  Deno.test(`${scheme}: pipelined requests are answered in order, also after a failure and a HEAD`, async () => {
    let count = 0;
    await using client = await connected(settings, async ({ url }) => {
      await delay(10 - count);
      if (++count === 2) throw new Error("on purpose");
      return new Response(`${count} ${url}`);
    });
    client.socket.write(GET + GET + GET.replace("GET", "HEAD") + GET);
    await client.expect(new RegExp(`1 ${scheme}://kaas/.* 500 .*failed(?!.*3 http).*4 ${scheme}://kaas/`, "s"));
  });

  Deno.test(`${scheme}: a connection stays usable after responses that are empty, or state their length`, async () => {
    const replies = [
      new Response(null, { status: 204 }),
      new Response("sized", { headers: { "content-length": "5" } }),
      new Response(""),
      textOf(""),
      textOf("last"),
    ];
    await using client = await connected(settings, () => Promise.resolve(replies.shift()!));
    client.socket.write(GET.repeat(replies.length));
    await client.expect(/204.*sized.*last$/s);
  });

  Deno.test(`${scheme}: an HTTP/1.0 client gets the whole response, and then the connection closes`, async () => {
    await using client = await connected(settings, () => Promise.resolve(new Response("whole")));
    client.socket.write("GET / HTTP/1.0\r\n\r\n");
    await client.expect(/whole$/);
    await until(() => client.socket.resume().destroyed, "the end");
  });

  Deno.test(`${scheme}: a connection that pipelines too many requests is closed, and only its first is handled`, async () => {
    let count = 0;
    await using client = await connected(settings, () => new Promise(() => count++));
    client.socket.resume().write(GET.repeat(10_000));
    await until(() => client.socket.destroyed, "the end");
    assert.equal(count, 1);
  });

  Deno.test(`${scheme}: pipelined requests are not handled while an earlier response is unread`, async () => {
    let bytes = 0;
    const text = "x".repeat(4 * MIB);
    await using client = await connected(settings, () => (bytes += text.length, Promise.resolve(textOf(text))));
    client.socket.write(GET.repeat(30));
    await client.expect(/200 OK/);
    if (settings) flowControlOf(client.tcp).pause();
    assert.ok(await settled(() => bytes) <= MAX_BUFFERED_BYTES);
  });

  Deno.test(`${scheme}: a request whose headers arrive in pieces is answered`, async () => {
    await using client = await connected(settings, () => Promise.resolve(textOf("whole")));
    for (const character of GET) await delay(2).then(() => client.socket.write(character));
    await client.expect(/whole$/);
  });

  Deno.test(`${scheme}: a body stays in the socket until the handler reads it`, async () => {
    const reading = Promise.withResolvers<void>();
    await using client = await connected(settings, async ({ body }) => {
      await reading.promise;
      let size = 0;
      for await (const { length } of body!) size += length;
      return textOf(`size ${size}`);
    });
    client.socket.write(post(MAX_BUFFERED_BYTES + MIB));
    assert.ok(await flood(client.socket, "x".repeat(MIB)) <= MAX_BUFFERED_BYTES);
    reading.resolve();
    await client.expect(new RegExp(`size ${MAX_BUFFERED_BYTES + MIB}`));
  });

  Deno.test(`${scheme}: a request with an oversized body gets a response, and its connection stays usable`, async () => {
    await using client = await connected(
      settings,
      async (request) => textOf(await bodyOf(request, (size) => size < 100, "the bound on bodies") ?? "too large"),
    );
    client.socket.write(`${post(4 * MIB)}${"x".repeat(4 * MIB)}${post(5)}small`);
    await client.expect(/too large.*small$/s);
  });

  Deno.test(`${scheme}: a response is made no faster than it is read, and cancelled when the client leaves`, async () => {
    let bytes = 0;
    let isCancelled = false;
    const endless = new ReadableStream({
      async pull(stream) {
        await delay(0);
        stream.enqueue(new Uint8Array(MIB));
        bytes += MIB;
      },
      cancel: () => void (isCancelled = true),
    });
    await using client = await connected(settings, () => Promise.resolve(new Response(endless)));
    client.socket.write(GET);
    await client.expect(/200 OK/);
    if (settings) flowControlOf(client.tcp).pause();
    assert.ok(await settled(() => bytes) <= MAX_BUFFERED_BYTES);
    client.socket.destroy();
    await until(() => isCancelled, "the cancellation");
  });

  Deno.test(`${scheme}: connections that send nothing count against the limit, and an evicted response is cancelled`, async () => {
    let isCancelled = false;
    const body = new ReadableStream({ cancel: () => void (isCancelled = true) });
    await using client = await connected(settings, () => Promise.resolve(new Response(body)));
    client.socket.write(GET);
    await client.expect(/200 OK/);
    using silent = new DisposableStack();
    const address = { hostname: "127.0.0.1", port: client.tcp.remotePort! };
    const [first] = await Array.fromAsync({ length: LIMIT + 1 }, async () => silent.use(await Deno.connect(address)));
    assert.equal(await first.read(new Uint8Array(1)), null);
    await until(() => isCancelled && client.socket.resume().destroyed, "the eviction");
  });

  Deno.test(`${scheme}: a response's onSent runs even if the client has already disconnected`, async () => {
    const asked = Promise.withResolvers<void>();
    let isSent = false;
    await using client = await connected(settings, async () => {
      asked.resolve();
      await delay(100);
      return { ...textOf("late"), onSent: () => isSent = true };
    });
    client.socket.write(GET);
    await asked.promise;
    client.socket.destroy();
    await until(() => isSent, "the end of the response");
  });
}
