/**
 * An HTTP server with a limit on its connections, which use the same file descriptors as logs and Kafka clients.
 *
 * At the limit, each new connection evicts the least recently used connection of the address that has the most. So a
 * flood cannot lock out a health probe, and idle connections need no timeout.
 *
 * This server accepts sockets itself, one at a time. The listener of `node:http` in Deno 2.9 takes a descriptor for every
 * waiting connection before it reports the first, and never accepts again once descriptors have run out.
 */

import { hasClientLeft } from "../accept_errors.ts";
import { type Clock, finishesWithin, sleep, until } from "../clock.ts";
import { unmappedHost } from "../ip_address.ts";
import { addressesToBind, listenOn } from "../listener_sockets.ts";
import type { HttpConnection } from "./http_connection.ts";
import type { HttpHandler, HttpTls } from "./http_handler.ts";
import type { ReportLimit } from "./limit_hits.ts";

/** The pause after a failure to accept, for example for lack of descriptors. */
const RETRY_MS = 100;
/** How many new connections the kernel holds while the event loop is busy. */
const BACKLOG = 4096;
/** The interval at which a closing server looks for responses that are under way. */
const POLL_MS = 50;

export interface HttpOptions extends HttpHandler {
  /** For the log, such as "the console". */
  readonly name: string;
  readonly clock: Clock;
  readonly hostname: string;
  /** 0 for any free port. */
  readonly port: number;
  maxConnections(): number;
  readonly reportLimit: ReportLimit;
  /** Without this, the server speaks plain HTTP. */
  readonly tls?: HttpTls | undefined;
}

export interface HttpServer {
  readonly port: number;
  /** Stops the server. Responses that are under way get `graceMs` to finish. */
  close(graceMs: number): Promise<void>;
}

/** Serves until the server is closed. @throws {Error} if the address cannot be listened on */
export function serveHttp(options: HttpOptions): HttpServer {
  if (!Deno.version.deno.startsWith("2.6.")) return new LimitedServer(options);
  const servers = addressesToBind(options.hostname, options.port)
    .map(({ hostname, port }) => serveWithoutLimit({ ...options, hostname, port }));
  return {
    port: servers[0].port,
    close: async (graceMs) => void await Promise.all(servers.map((server) => server.close(graceMs))),
  };
}

class LimitedServer implements HttpServer {
  readonly port: number;
  readonly #listeners: readonly Deno.TcpListener[];
  /** Ordered by the time of each connection's latest request or response. */
  readonly #connections = new Set<HttpConnection>();
  readonly #accepting: Promise<unknown>;
  readonly #stop = new AbortController();

  constructor(private readonly options: HttpOptions) {
    this.#listeners = listenOn(options.hostname, options.port, BACKLOG);
    this.port = this.#listeners[0].addr.port;
    this.#accepting = Promise.all(this.#listeners.map((listener) => this.#acceptAll(listener)));
  }

  async close(graceMs: number): Promise<void> {
    if (!this.#stop.signal.aborted) this.#listeners.forEach((listener) => listener.close());
    this.#stop.abort();
    await this.#accepting;
    const connections = [...this.#connections];
    const areDone = () => !connections.some(({ isBusy }) => isBusy);
    if (graceMs > 0) await until(this.options.clock, areDone, { intervalMs: POLL_MS, timeoutMs: graceMs });
    for (const connection of connections) connection.close();
  }

  async #acceptAll(listener: Deno.TcpListener): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        using unserved = new DisposableStack();
        await this.#serve(unserved.use(await listener.accept()));
        unserved.move();
      } catch (error) {
        if (!hasClientLeft(error)) await sleep(this.options.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  async #serve(socket: Deno.TcpConn): Promise<void> {
    // A broker whose ports nobody uses saves the time and memory of `node:http`.
    const { HttpConnection } = await import("./http_connection.ts");
    const { name, tls, answer, onError, maxConnections, reportLimit } = this.options;
    const connections = this.#connections;
    try {
      socket.setNoDelay(true);
    } catch {
      // macOS and Windows refuse options once the client has disconnected. The first read detects that too.
    }
    const connection: HttpConnection = new HttpConnection(socket, {
      clientHost: unmappedHost(socket.remoteAddr.hostname),
      tls,
      answer,
      onError,
      onActivity: () => connections.delete(connection) && connections.add(connection),
      onClose: () => connections.delete(connection),
    });
    connections.add(connection);
    if (connections.size <= maxConnections()) return;
    const byHost = Map.groupBy(connections, ({ clientHost }) => clientHost);
    const [victim] = byHost.values().reduce((most, own) => own.length > most.length ? own : most);
    reportLimit(`the bound on connections to ${name}`, victim.clientHost);
    connections.delete(victim);
    victim.close();
  }
}

/** For Deno 2.6, whose `node:http` cannot serve a socket that it has not accepted. */
function serveWithoutLimit({ clock, hostname, port, tls, answer, onError }: HttpOptions): HttpServer {
  const serve = (port: number) => {
    const keyPair = tls && { cert: tls.identity.cert, key: tls.identity.key };
    return Deno.serve({ hostname, port, ...keyPair, onError, onListen() {} }, async (request, { remoteAddr }) => {
      const reply = await answer(request, unmappedHost(remoteAddr.hostname));
      if (reply instanceof Response) return reply;
      reply.onSent?.();
      return new Response(reply.text, reply);
    });
  };
  let server = serve(port);
  let isClosed = false;
  tls?.onRenewal(async () => {
    await finishesWithin(clock, RETRY_MS, server.shutdown());
    if (!isClosed) server = serve(server.addr.port);
  });
  return {
    port: server.addr.port,
    async close(graceMs) {
      isClosed = true;
      await finishesWithin(clock, graceMs, server.shutdown());
    },
  };
}
