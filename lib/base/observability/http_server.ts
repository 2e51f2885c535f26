/**
 * An HTTP server with a limit on its connections, which use the same file descriptors as logs and Kafka clients.
 *
 * At the limit, newcomers wait in the listen backlog. The addresses with many connections make room: their idle
 * connections are closed, and their responses say `Connection: close`. So idle connections need no timeout.
 *
 * A probe cannot overtake in the backlog, so the wait there is bounded. Beyond that bound, each newcomer displaces a
 * connection of the address with the most, busy or not. Unfinished responses are limited in that way too: with HTTP/2,
 * one connection can ask for 200 and read none.
 */

import { type Clock, finishesWithin, sleep } from "../clock.ts";
import { stopOnFailure } from "../lifecycle.ts";
import type { ReportLimit } from "./limit_hits.ts";

/** The pause after a failure to accept, for example for lack of descriptors. */
const RETRY_MS = 100;
/** The limit of unfinished responses is this many for each connection that the server may have. */
const RESPONSES_PER_CONNECTION = 2;
/** Newcomers that can wait. They take no descriptors. */
const BACKLOG = 4096;
/** A connection is idle this long after its last response. Before that, its next request is likely on the way. */
const IDLE_MS = 500;
/** While a newcomer waits, the server looks for idle connections at this interval. */
const LOOK_MS = 50;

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
  /** For the log, such as "the console". */
  readonly name: string;
  readonly clock: Clock;
  readonly hostname: string;
  /** 0 for any free port. */
  readonly port: number;
  maxConnections(): number;
  /** How long newcomers wait for busy connections, and how long a connection may take to send its first request. */
  readonly patienceMs: number;
  readonly reportLimit: ReportLimit;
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
  readonly closing: Closing;
  readonly server: Deno.HttpServer;
  /** Responses that have not been sent completely. */
  responses: number;
  hasAsked: boolean;
  /** From this monotonic time on, the connection is idle unless it has unfinished responses. */
  idleFromMs: number;
}

/**
 * Takes the place of an AbortSignal. The runtime's listener throws if the connection is already ending, and from a real
 * signal that would be an uncaught error.
 */
class Closing {
  aborted = false;
  #listener = () => {};

  addEventListener(_type: "abort", listener: () => void): void {
    this.#listener = listener;
  }

  abort(): void {
    this.aborted = true;
    try {
      this.#listener();
    } catch (error) {
      if (!(error instanceof Deno.errors.BadResource)) throw error;
    }
  }
}

/** `Deno.serve` for one socket. The public function accepts by itself, and can neither count nor close connections. */
const serveSocket: (
  socket: Deno.Conn,
  signal: Closing,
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
  /** The addresses whose connections end with their next response. */
  #crowd = { hosts: new Set<string>(), untilMs: 0 };
  /** The server's own connection in the backlog. Only by queuing up itself can the server tell how long the wait is. */
  #marker: { readonly sinceMs: number; address?: Deno.NetAddr } | null = null;
  /** When a connection that was not idle last had to go. */
  #displacedMs = -Infinity;
  #wakeNewcomer = () => {};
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
    this.#wakeNewcomer();
    await this.#accepting;
    const all = [...this.#connections];
    if (graceMs > 0) {
      await finishesWithin(this.options.clock, graceMs, Promise.allSettled(all.map(({ server }) => server.shutdown())));
    } else {
      for (const { closing } of all) closing.abort();
      await Promise.allSettled(all.map(({ server }) => server.finished));
    }
  }

  #listen(port: number) {
    const { hostname, tls } = this.options;
    if (tls === undefined || tls.decrypt) return Deno.listen({ hostname, port, tcpBacklog: BACKLOG });
    const { cert, key } = tls.identity;
    return Deno.listenTls({ hostname, port, tcpBacklog: BACKLOG, cert, key, alpnProtocols: ["h2", "http/1.1"] });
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
        if (await this.#waitForRoom(socket)) {
          this.#serve(
            decrypt ? await stopOnFailure({ stop: () => socket.close() }, () => decrypt(socket)) : socket,
            socket.remoteAddr,
          );
        } else socket.close();
      } catch (error) {
        const wasUnbound = error instanceof Deno.errors.BadResource;
        if (!wasUnbound) await sleep(this.options.clock, RETRY_MS, signal).catch(() => {});
      }
    }
  }

  /** Resolves to false if the socket needs no room: it is the marker, or the server has been closed. */
  async #waitForRoom({ localAddr, remoteAddr }: Deno.Conn<Deno.NetAddr>): Promise<boolean> {
    const { clock, patienceMs, maxConnections } = this.options;
    for (let looks = 0; !this.#stop.signal.aborted; looks++) {
      const own = this.#marker?.address;
      if (own?.port === remoteAddr.port && own.hostname === remoteAddr.hostname) break;
      if (this.#connections.size < maxConnections()) return true;
      const idle = this.#askForRoom();
      const victim = idle ?? oldestOfHeaviest(this.#connections);
      const nowMs = clock.monotonicMs();
      // A flood that goes on gets no new patience, so it holds others up only once.
      const isOverdue = nowMs - this.#displacedMs < patienceMs || nowMs - (this.#marker?.sinceMs ?? nowMs) > patienceMs;
      if (idle || isOverdue) {
        if (!idle) this.#displacedMs = nowMs;
        this.#evict("connections to", victim);
        return true;
      }
      if (looks === 0) this.#report("connections to", victim);
      if (this.#marker === null) void this.#sendMarker(localAddr);
      await finishesWithin(clock, LOOK_MS, new Promise<void>((resolve) => this.#wakeNewcomer = resolve));
    }
    return false;
  }

  async #sendMarker({ hostname, port }: Deno.NetAddr): Promise<void> {
    const { clock, patienceMs } = this.options;
    this.#marker = { sinceMs: clock.monotonicMs() };
    try {
      using socket = await Deno.connect({ hostname, port });
      this.#marker.address = socket.localAddr;
      // This ends the marker also if it was accepted before its address was known.
      await socket.closeWrite();
      await socket.read(new Uint8Array(1));
    } catch {
      // A wait that cannot be measured, for example for lack of descriptors, must still end.
      await sleep(clock, 2 * patienceMs, this.#stop.signal).catch(() => {});
    }
    this.#marker = null;
  }

  /** Ends keep-alive for the addresses with at least the average of connections. Returns an idle connection of theirs. */
  #askForRoom(): HttpConnection | undefined {
    const nowMs = this.options.clock.monotonicMs();
    const isIdle = ({ responses, idleFromMs }: HttpConnection) => responses === 0 && idleFromMs <= nowMs;
    const all = [...this.#connections];
    const byHost = Map.groupBy(all, hostOf);
    const crowd = all.filter((one) => byHost.get(one.clientHost)!.length >= Math.floor(all.length / byHost.size));
    const silent = crowd.filter(({ hasAsked }) => !hasAsked);
    // Where silent sockets take the room, the working clients at their address keep their connections.
    if (silent.length > crowd.length / 2) return silent.find(isIdle);
    this.#crowd = { hosts: new Set(crowd.map(hostOf)), untilMs: nowMs + IDLE_MS };
    return crowd.find(isIdle);
  }

  #serve(socket: Deno.Conn, { hostname }: Deno.NetAddr): void {
    const { clock, patienceMs, answer, onError } = this.options;
    const maxConnections = this.options.maxConnections();
    const connections = this.#connections;
    const clientHost = hostname.replace(/^::ffff:(?=\d+\.)/, "");
    const closing = new Closing();
    const server = serveSocket(
      socket,
      closing,
      async (request, { completed }) => {
        if (connections.delete(connection)) connections.add(connection);
        connection.hasAsked = true;
        connection.responses++;
        const finish = () => {
          connection.idleFromMs = clock.monotonicMs() + IDLE_MS;
          connection.responses--;
          this.#responses--;
        };
        const finished = completed.then(finish, finish);
        if (++this.#responses > RESPONSES_PER_CONNECTION * maxConnections) {
          const busy = [...connections].filter(({ responses }) => responses > 0);
          if (sum(busy, responsesOf) > RESPONSES_PER_CONNECTION * maxConnections) {
            this.#evict("unfinished responses of", oldestOfHeaviest(busy, responsesOf));
          }
        }
        if (closing.aborted) return new Response(null, { status: 503 });
        const isHead = request.method === "HEAD";
        const response = await answer(request, clientHost);
        const isText = !(response instanceof Response);
        if (isText && response.onSent) void finished.then(response.onSent);
        const whole = isText ? new Response(response.text, response) : response;
        const { hosts, untilMs } = this.#crowd;
        if (hosts.has(clientHost) && clock.monotonicMs() < untilMs) whole.headers.set("connection", "close");
        return isHead || (isText && response.text.length <= SMALL_TEXT_LENGTH) ? whole : paced(whole);
      },
      onError,
      () => {},
    );
    const idleFromMs = clock.monotonicMs() + patienceMs;
    const connection: HttpConnection = { clientHost, closing, server, responses: 0, hasAsked: false, idleFromMs };
    connections.add(connection);
    // `finished` rejects if the client disconnects or sends nonsense, and the runtime then keeps its record of the server.
    server.finished.catch(() => server.shutdown()).catch(() => {});
    server.finished.catch(() => {}).then(() => connections.delete(connection) && this.#wakeNewcomer());
  }

  #evict(bound: Bound, connection: HttpConnection): void {
    this.#connections.delete(connection);
    connection.closing.abort();
    this.#report(bound, connection);
  }

  #report(bound: Bound, { clientHost }: HttpConnection): void {
    this.options.reportLimit(`the bound on ${bound} ${this.options.name}`, clientHost);
  }
}

type Bound = "connections to" | "unfinished responses of";
type Weight = (connection: HttpConnection) => number;

const responsesOf: Weight = ({ responses }) => responses;
const hostOf = ({ clientHost }: HttpConnection) => clientHost;

/** Returns the first of the candidates whose address has the greatest weight. */
function oldestOfHeaviest(candidates: Iterable<HttpConnection>, weight: Weight = () => 1): HttpConnection {
  const byHost = Map.groupBy(candidates, hostOf);
  return byHost.values().reduce((most, own) => sum(own, weight) > sum(most, weight) ? own : most)[0];
}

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
