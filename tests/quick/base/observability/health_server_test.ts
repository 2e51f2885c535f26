import assert from "node:assert/strict";
import { type HealthVerdict, serveHealth } from "../../../../lib/base/observability/health_server.ts";
import { until } from "../../../support/processes/broker_process.ts";

const open = { access: () => Promise.resolve("allowed" as const), metrics: () => [], reportLimit() {} };

async function withServer(
  verdicts: { live?: string[]; ready?: string[]; healthy?: string[] },
  test: (
    ask: (path: string, init?: RequestInit) => Promise<{ status: number; text: string; headers: Headers }>,
    port: number,
  ) => Promise<void>,
): Promise<void> {
  const of = (reasons: string[] = []): HealthVerdict => ({ ok: reasons.length === 0, reasons });
  const server = serveHealth(
    { hostname: "127.0.0.1", port: 0 },
    {
      livez: () => of(verdicts.live),
      readyz: () => of(verdicts.ready),
      healthz: () => of(verdicts.healthy),
      details: () => ({ nodeId: 7 }),
      lists: { "/partitions": (query) => [query.get("topic")] },
    },
    open,
  );
  try {
    await test(async (path, init) => {
      const response = await fetch(`http://127.0.0.1:${server.port}${path}`, init);
      return { status: response.status, text: await response.text(), headers: response.headers };
    }, server.port);
  } finally {
    await server.close();
  }
}

Deno.test("/livez, /readyz and /healthz return 200, or 503 with the reasons", async () => {
  await withServer({ ready: ["no session", "another thing"], healthy: ["slow"] }, async (ask) => {
    const live = await ask("/livez");
    const ready = await ask("/readyz");
    const healthy = await ask("/healthz");
    assert.deepEqual([live.status, live.text], [200, "ok\n"]);
    assert.deepEqual([ready.status, ready.text], [503, "no session\nanother thing\n"]);
    assert.equal(healthy.status, 503);
    assert.deepEqual(JSON.parse(healthy.text), { healthy: false, ready: false, reasons: ["slow"], nodeId: 7 });
  });
  await withServer({}, async (ask) => assert.equal((await ask("/healthz")).status, 200));
});

Deno.test("The health server passes query parameters on, serves HEAD, and lists valid choices in 404 and 405", async () => {
  await withServer({}, async (ask) => {
    assert.deepEqual(JSON.parse((await ask("/partitions?topic=a%20b")).text), ["a b"]);
    const head = await ask("/livez", { method: "HEAD" });
    assert.deepEqual([head.status, head.text], [200, ""]);
    const post = await ask("/livez", { method: "POST", body: "x" });
    assert.deepEqual([post.status, post.headers.get("allow")], [405, "GET, HEAD"]);
    for (const path of ["/", "/constructor", "/livez/x", "/LIVEZ"]) {
      const { status, text } = await ask(path);
      assert.deepEqual(
        [status, text],
        [404, "not found; available paths: /livez, /readyz, /healthz, /metrics, /partitions\n"],
        path,
      );
    }
  });
});

Deno.test("The health server keeps serving after a malformed or oversized request", async () => {
  await withServer({}, async (ask, port) => {
    for (
      const bytes of [
        "\0\x01\x02 nonsense\r\n\r\n",
        `GET /livez HTTP/1.1\r\nhost: x\r\nbig: ${"x".repeat(600_000)}\r\n\r\n`,
      ]
    ) {
      const connection = await Deno.connect({ hostname: "127.0.0.1", port });
      await connection.write(new TextEncoder().encode(bytes)).catch(() => {});
      await connection.read(new Uint8Array(100)).catch(() => null);
      connection.close();
      assert.equal((await ask("/livez")).status, 200);
    }
  });
});

Deno.test("The health server fails to start on an address in use, and names it", async () => {
  await withServer({}, (_, port) => {
    const source = { livez: no, readyz: no, healthz: no, details: () => ({}) };
    assert.throws(() => serveHealth({ hostname: "127.0.0.1", port }, source, open), {
      message: `health checks cannot listen on 127.0.0.1:${port}`,
    });
    return Promise.resolve();
  });
});

function no(): HealthVerdict {
  return { ok: false, reasons: ["no"] };
}

Deno.test("At its connection limit, the health server closes idle or stuck connections, not an active one", () =>
  withServer({}, async (ask, port) => {
    using sockets = new DisposableStack();
    const connect = async () => sockets.use(await Deno.connect({ hostname: "127.0.0.1", port }));
    const request = new TextEncoder().encode("HEAD /livez HTTP/1.1\r\nHost: kaas\r\n\r\n");
    const scraper = await connect();
    let closed = 0;
    for (let count = 0; count < 100; count++) {
      const stranger = await connect();
      if (count % 2 === 1) await stranger.write(request.subarray(0, 25));
      stranger.read(new Uint8Array(1)).catch(() => {}).then(() => closed++);
      await scraper.write(request);
      assert.ok(await scraper.read(new Uint8Array(1000)));
    }
    await until(() => closed === 101 - 64, "the oldest strangers to be closed");
    assert.equal((await ask("/livez")).status, 200);
  }));
