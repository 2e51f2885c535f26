/**
 * An HTTP server with a limit on its connections, which use the same file descriptors as logs and Kafka clients.
 *
 * At the limit, the address with the most connections loses the one that has gone longest without a request. So idle
 * connections need no timeout, and cannot lock out a probe.
 */

import { finishesWithin, sleep, systemClock } from "../clock.ts";

/** The pause after a failure to accept, for example for lack of descriptors. */
const RETRY_MS = 100;

export interface HttpOptions {
  readonly hostname: string;
  /** 0 for any free port. */
  readonly port: number;
  readonly maxConnections: number;
  /** The current key pair. Without it, the server speaks plain HTTP. */
  readonly tls?: { readonly identity: Deno.TlsCertifiedKeyPem; onRenewal(listener: () => void): void } | undefined;
  answer(request: Request, clientHost: string): Promise<Response>;
  /** Returns the response to a request whose `answer` has failed. */
  onError(error: unknown): Response;
}

interface HttpConnection {
  readonly clientHost: string;
  readonly closing: AbortController;
  readonly server: Deno.HttpServer;
}

/** `Deno.serve` for one socket. The public function accepts by itself, and can neither count nor close connections. */
const serveSocket: (
  socket: Deno.Conn,
  signal: AbortSignal,
  answer: (request: Request) => Promise<Response>,
  onError: HttpOptions["onError"],
  onListen: () => void,
) => Deno.HttpServer = Reflect.get(Deno, Reflect.get(Deno, "internal")).serveHttpOnConnection;

/** Serves from its creation until it is closed. */
export class HttpServer {
  readonly port: number;
  /** In the order of their latest requests. */
  readonly #connections = new Set<HttpConnection>();
  readonly #accepting: Promise<void>;
  readonly #stop = new AbortController();
  #listener: Deno.TcpListener | Deno.TlsListener | null;

  /** @throws {Error} if the address cannot be listened on */
  constructor(private readonly options: HttpOptions) {
    this.#listener = this.#listen(options.port);
    this.port = this.#listener.addr.port;
    // The runtime cannot change the certificate of a listening socket. Open connections stay.
    options.tls?.onRenewal(() => this.#unbind());
    this.#accepting = this.#acceptAll();
  }

  /** Stops the server. Responses that are under way get `graceMs` to finish. */
  async close(graceMs: number): Promise<void> {
    this.#stop.abort();
    this.#unbind();
    await this.#accepting;
    const all = [...this.#connections];
    if (graceMs > 0) {
      await finishesWithin(systemClock, graceMs, Promise.allSettled(all.map(({ server }) => server.shutdown())));
    } else {
      for (const { closing } of all) closing.abort();
      await Promise.allSettled(all.map(({ server }) => server.finished));
    }
  }

  #listen(port: number) {
    const { hostname, tls } = this.options;
    if (tls === undefined) return Deno.listen({ hostname, port });
    const { cert, key } = tls.identity;
    return Deno.listenTls({ hostname, port, cert, key, alpnProtocols: ["h2", "http/1.1"] });
  }

  #unbind(): void {
    this.#listener?.close();
    this.#listener = null;
  }

  async #acceptAll(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        this.#serve(await (this.#listener ??= this.#listen(this.port)).accept());
      } catch (error) {
        const wasUnbound = error instanceof Deno.errors.BadResource;
        if (!wasUnbound) await sleep(systemClock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  #serve(socket: Deno.Conn<Deno.NetAddr>): void {
    const { maxConnections, answer, onError } = this.options;
    const connections = this.#connections;
    if (connections.size >= maxConnections) this.#evict();
    const clientHost = socket.remoteAddr.hostname.replace(/^::ffff:(?=\d+\.)/, "");
    const closing = new AbortController();
    const onRequest = (request: Request) => {
      if (connections.delete(connection)) connections.add(connection);
      return answer(request, clientHost);
    };
    const server = serveSocket(socket, closing.signal, onRequest, onError, () => {});
    const connection: HttpConnection = { clientHost, closing, server };
    connections.add(connection);
    // It rejects if the client breaks off.
    server.finished.catch(() => {}).then(() => connections.delete(connection));
  }

  #evict(): void {
    const byHost = Map.groupBy(this.#connections, ({ clientHost }) => clientHost);
    const [oldest] = byHost.values().reduce((most, own) => own.length > most.length ? own : most);
    this.#connections.delete(oldest);
    oldest.closing.abort();
  }
}
