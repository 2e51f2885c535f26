/**
 * An HTTP server with a limit on its connections, which use the same file descriptors as logs and Kafka clients.
 *
 * At the limit, new connections wait in the listen backlog, where they take no descriptor. `node:http` would accept them
 * all, so this server accepts by itself. The addresses with many connections make room: their idle connections are
 * closed, and their responses say `Connection: close`. So idle connections need no timeout.
 *
 * A probe cannot overtake in the backlog, so the wait there is bounded. Beyond that bound, each new connection evicts a
 * connection of the address with the most, busy or not.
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
/** How many new connections can wait. */
const BACKLOG = 4096;
/** A connection is idle this long after its last response. Before that, its next request is likely on the way. */
const IDLE_MS = 500;
/** While a new connection waits, the server looks for idle connections at this interval. */
const LOOK_MS = 50;

export interface HttpOptions extends HttpHandler {
  /** For the log, such as "the console". */
  readonly name: string;
  readonly clock: Clock;
  readonly hostname: string;
  /** 0 for any free port. */
  readonly port: number;
  maxConnections(): number;
  /** How long new connections wait for busy ones, and how long a connection may take to send its first request. */
  readonly maxWaitMs: number;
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

/** A connection, as the limit sees it. */
interface Client {
  readonly host: string;
  readonly connection: HttpConnection;
  hasAsked: boolean;
  /** From this monotonic time on, the connection is idle unless it is busy. */
  idleFromMs: number;
}

class LimitedServer implements HttpServer {
  readonly port: number;
  readonly #listeners: readonly Deno.TcpListener[];
  /** Ordered by the time of each connection's latest request or response. */
  readonly #clients = new Set<Client>();
  /** The addresses whose connections end with their next response. */
  #crowd = { hosts: new Set<string>(), untilMs: 0 };
  /** A connection that the server makes to itself, as the only way to measure the wait in the listen backlog. */
  #marker: { readonly sinceMs: number; address?: Deno.NetAddr } | null = null;
  /** When the server last evicted a connection that was not idle. */
  #evictedMs = -Infinity;
  #onRoom = () => {};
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
    this.#onRoom();
    await this.#accepting;
    const connections = Array.from(this.#clients, ({ connection }) => connection);
    const areDone = () => !connections.some(({ isBusy }) => isBusy);
    if (graceMs > 0) await until(this.options.clock, areDone, { intervalMs: LOOK_MS, timeoutMs: graceMs });
    for (const connection of connections) connection.close();
  }

  async #acceptAll(listener: Deno.TcpListener): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        using unserved = new DisposableStack();
        const socket = unserved.use(await listener.accept());
        if (!await this.#waitForRoom(socket)) continue;
        await this.#serve(socket);
        unserved.move();
      } catch (error) {
        if (!hasClientLeft(error)) await sleep(this.options.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  /** Resolves to false if the socket needs no room: it is the marker, or the server has been closed. */
  async #waitForRoom({ localAddr, remoteAddr }: Deno.TcpConn): Promise<boolean> {
    const { name, clock, maxWaitMs, maxConnections, reportLimit } = this.options;
    for (let looks = 0; !this.#stop.signal.aborted; looks++) {
      const own = this.#marker?.address;
      if (own?.port === remoteAddr.port && own.hostname === remoteAddr.hostname) break;
      if (this.#clients.size < maxConnections()) return true;
      const idle = this.#askForRoom();
      const victim = idle ?? oldestOfLargestHost(this.#clients);
      if (looks === 0) reportLimit(`the bound on connections to ${name}`, victim.host);
      const nowMs = clock.monotonicMs();
      // During a sustained flood, the server evicts at once, so that the flood holds others up only once.
      const isOverdue = nowMs - this.#evictedMs < maxWaitMs || nowMs - (this.#marker?.sinceMs ?? nowMs) > maxWaitMs;
      if (idle || isOverdue) {
        if (!idle) this.#evictedMs = nowMs;
        this.#clients.delete(victim);
        victim.connection.close();
        return true;
      }
      if (this.#marker === null) void this.#sendMarker(localAddr);
      await finishesWithin(clock, LOOK_MS, new Promise<void>((resolve) => this.#onRoom = resolve));
    }
    return false;
  }

  async #sendMarker({ hostname, port }: Deno.NetAddr): Promise<void> {
    const { clock, maxWaitMs } = this.options;
    this.#marker = { sinceMs: clock.monotonicMs() };
    try {
      using socket = await Deno.connect({ hostname, port });
      this.#marker.address = socket.localAddr;
      // Half-close, so that the server closes the marker even if it has accepted it as an ordinary client.
      await socket.closeWrite();
      await socket.read(new Uint8Array(1));
    } catch {
      // A wait that cannot be measured, for example for lack of descriptors, must still end.
      await sleep(clock, 2 * maxWaitMs, this.#stop.signal).catch(() => {});
    }
    this.#marker = null;
  }

  /** Ends keep-alive for the addresses with at least the average of connections. Returns an idle connection of theirs. */
  #askForRoom(): Client | undefined {
    const nowMs = this.options.clock.monotonicMs();
    const isIdle = ({ connection, idleFromMs }: Client) => !connection.isBusy && idleFromMs <= nowMs;
    const all = [...this.#clients];
    const byHost = Map.groupBy(all, hostOf);
    const crowd = all.filter(({ host }) => byHost.get(host)!.length >= Math.floor(all.length / byHost.size));
    const silent = crowd.filter(({ hasAsked }) => !hasAsked);
    // If most of these connections have never sent a request, evict only those, and spare the active clients at the
    // same addresses.
    if (silent.length > crowd.length / 2) return silent.find(isIdle);
    this.#crowd = { hosts: new Set(crowd.map(hostOf)), untilMs: nowMs + IDLE_MS };
    return crowd.find(isIdle);
  }

  async #serve(socket: Deno.TcpConn): Promise<void> {
    // A broker whose ports nobody uses saves the time and memory of `node:http`.
    const { HttpConnection } = await import("./http_connection.ts");
    const { clock, maxWaitMs, tls, answer, onError } = this.options;
    const clients = this.#clients;
    const host = unmappedHost(socket.remoteAddr.hostname);
    try {
      socket.setNoDelay(true);
    } catch {
      // macOS and Windows refuse options once the client has disconnected. The first read detects that too.
    }
    const connection = new HttpConnection(socket, {
      clientHost: host,
      tls,
      answer,
      onError,
      keepsAlive: () => !this.#crowd.hosts.has(host) || clock.monotonicMs() >= this.#crowd.untilMs,
      onActivity() {
        if (clients.delete(client)) clients.add(client);
        client.hasAsked = true;
        client.idleFromMs = clock.monotonicMs() + IDLE_MS;
      },
      onClose: () => clients.delete(client) && this.#onRoom(),
    });
    const client: Client = { host, connection, hasAsked: false, idleFromMs: clock.monotonicMs() + maxWaitMs };
    clients.add(client);
  }
}

const hostOf = ({ host }: Client) => host;

function oldestOfLargestHost(clients: Iterable<Client>): Client {
  return Map.groupBy(clients, hostOf).values().reduce((most, own) => own.length > most.length ? own : most)[0];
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
