/**
 * An HTTP server with a limit on its connections, which use the same file descriptors as logs and Kafka clients.
 *
 * At the limit, the address with the most connections loses its longest idle connection. So idle connections need no
 * timeout, and cannot lock out a probe. Unfinished responses are limited in the same way: with HTTP/2, one connection
 * can ask for 200 and read none.
 */

import { finishesWithin, sleep, systemClock } from "../clock.ts";
import { stopOnFailure } from "../lifecycle.ts";

/** The pause after a failure to accept, for example for lack of descriptors. */
const RETRY_MS = 100;
/** The limit of unfinished responses is this many for each connection that the server may have. */
const RESPONSES_PER_CONNECTION = 2;

/** A text up to this length is sent in one piece, which is several times cheaper. */
export const SMALL_TEXT_LENGTH = 4096;

/** A response whose whole body is known. */
export interface TextResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
  /** Called when the text has left, or the connection has closed. */
  onSent?(): void;
}

export interface HttpOptions {
  readonly hostname: string;
  /** 0 for any free port. */
  readonly port: number;
  maxConnections(): number;
  /** Called when a connection is closed to make room. */
  onEviction?(clientHost: string): void;
  /** The current key pair. Without it, the server speaks plain HTTP. */
  readonly tls?: {
    readonly identity: Deno.TlsCertifiedKeyPem;
    /** If set, takes the place of the runtime's TLS. Returns the plain side of a socket. */
    readonly decrypt?: ((socket: Deno.Conn) => Promise<Deno.Conn>) | undefined;
    onRenewal(listener: () => void): void;
  } | undefined;
  answer(request: Request, clientHost: string): Promise<Response | TextResponse>;
  /** Returns the response to a request whose `answer` has failed. */
  onError(error: unknown): Response;
}

interface HttpConnection {
  readonly clientHost: string;
  readonly closing: AbortController;
  readonly server: Deno.HttpServer;
  /** Responses that have not been sent completely. */
  responses: number;
}

/** `Deno.serve` for one socket. The public function accepts by itself, and can neither count nor close connections. */
const serveSocket: (
  socket: Deno.Conn,
  signal: AbortSignal,
  answer: (request: Request, info: Pick<Deno.ServeHandlerInfo, "completed">) => Promise<Response>,
  onError: HttpOptions["onError"],
  onListen: () => void,
) => Deno.HttpServer = Reflect.get(Deno, Reflect.get(Deno, "internal")).serveHttpOnConnection;

/** An HTTP listener. Serves from its creation until it is closed. */
export class HttpServer {
  readonly port: number;
  /** Ordered by the time of each connection's latest request. */
  readonly #connections = new Set<HttpConnection>();
  /** The unfinished responses, also of connections that were closed. */
  #responses = 0;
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
    if (tls === undefined || tls.decrypt) return Deno.listen({ hostname, port });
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
        const decrypt = this.options.tls?.decrypt;
        const socket = await (this.#listener ??= this.#listen(this.port)).accept();
        this.#serve(
          decrypt ? await stopOnFailure({ stop: () => socket.close() }, () => decrypt(socket)) : socket,
          socket.remoteAddr,
        );
      } catch (error) {
        const wasUnbound = error instanceof Deno.errors.BadResource;
        if (!wasUnbound) await sleep(systemClock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  #serve(socket: Deno.Conn, { hostname }: Deno.NetAddr): void {
    const { answer, onError } = this.options;
    const maxConnections = this.options.maxConnections();
    const connections = this.#connections;
    if (connections.size >= maxConnections) this.#evict([...connections], () => 1);
    const clientHost = hostname.replace(/^::ffff:(?=\d+\.)/, "");
    const closing = new AbortController();
    const server = serveSocket(
      socket,
      closing.signal,
      async (request, { completed }) => {
        if (connections.delete(connection)) connections.add(connection);
        connection.responses++;
        const finish = () => {
          connection.responses--;
          this.#responses--;
        };
        const finished = completed.then(finish, finish);
        if (++this.#responses > RESPONSES_PER_CONNECTION * maxConnections) {
          const busy = [...connections].filter(({ responses }) => responses > 0);
          if (sum(busy, responsesOf) > RESPONSES_PER_CONNECTION * maxConnections) this.#evict(busy, responsesOf);
        }
        if (closing.signal.aborted) return new Response(null, { status: 503 });
        const isHead = request.method === "HEAD";
        const response = await answer(request, clientHost);
        if (response instanceof Response) return isHead ? response : paced(response);
        if (response.onSent) void finished.then(response.onSent);
        const whole = new Response(response.text, response);
        return isHead || response.text.length <= SMALL_TEXT_LENGTH ? whole : paced(whole);
      },
      onError,
      () => {},
    );
    const connection: HttpConnection = { clientHost, closing, server, responses: 0 };
    connections.add(connection);
    // `finished` rejects if the client disconnects.
    server.finished.catch(() => {}).then(() => connections.delete(connection));
  }

  /** Closes the first of the candidates whose address has the greatest weight. */
  #evict(candidates: readonly HttpConnection[], weight: Weight): void {
    const byHost = Map.groupBy(candidates, ({ clientHost }) => clientHost);
    const [oldest] = byHost.values().reduce((most, own) => sum(own, weight) > sum(most, weight) ? own : most);
    this.#connections.delete(oldest);
    oldest.closing.abort();
    this.options.onEviction?.(oldest.clientHost);
  }
}

type Weight = (connection: HttpConnection) => number;

const responsesOf: Weight = ({ responses }) => responses;

function sum(connections: readonly HttpConnection[], weight: Weight): number {
  return connections.reduce((total, one) => total + weight(one), 0);
}

/**
 * Sends the last byte of each piece apart. The runtime counts a response as complete once it has buffered the last
 * piece, and takes that only when the one before has left.
 */
function paced(response: Response): Response {
  const splitting = new TransformStream<Uint8Array, Uint8Array>({
    transform(piece, controller) {
      for (const part of [piece.subarray(0, -1), piece.subarray(-1)]) if (part.length > 0) controller.enqueue(part);
    },
  });
  return new Response(response.body?.pipeThrough(splitting), response);
}
