/**
 * HTTP/1.1 on one accepted socket, by `node:http`, and for HTTPS `node:tls`.
 *
 * A connection takes bounded memory. Its requests are answered one at a time, few may wait for their turn, and each piece
 * of a response waits until the one before has left.
 */

import { Buffer } from "node:buffer";
import { type IncomingMessage, Server, type ServerResponse } from "node:http";
import { Duplex } from "node:stream";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { finishEmptyWrites } from "../../deno_internals/tls_socket.ts";
import type { HttpHandler, HttpRequest, HttpTls, TextResponse } from "./http_handler.ts";

const READ_BYTES = 16 * 1024;
/** `node:http` reads ahead without limit, so a connection with more unanswered requests than this is closed. */
const MAX_PIPELINED = 32;

/** Parses the sockets that it is given, and has no port of its own. */
class Parser extends Server {
  /** A server that does not listen counts as closing, and would end each connection after one response. */
  // @ts-expect-error: the type definitions declare this getter as a property.
  override get listening(): boolean {
    return true;
  }
}

const connections = new WeakMap<Duplex, HttpConnection>();
const parser = new Parser(
  { keepAliveTimeout: 0, joinDuplicateHeaders: true },
  (request, response) => connections.get(request.socket)!.receive(request, response),
);
const secureContexts = new WeakMap<HttpTls["identity"], SecureContext>();

export interface HttpConnectionOptions extends HttpHandler {
  readonly clientHost: string;
  readonly tls?: HttpTls | undefined;
  /** Called when a request has arrived, and when its response has left. */
  onActivity(): void;
  onClose(): void;
}

/** Serves a socket from its creation until either side closes. */
export class HttpConnection {
  readonly clientHost: string;
  readonly #tcp: Duplex;
  /** What `node:http` reads and writes. */
  readonly #plain: Duplex;
  /** The number of requests whose responses have not left yet. */
  #unanswered = 0;

  constructor(socket: Deno.Conn, private readonly options: HttpConnectionOptions) {
    this.clientHost = options.clientHost;
    this.#tcp = streamOf(socket).once("close", options.onClose);
    this.#plain = options.tls ? decrypted(this.#tcp, options.tls) : this.#tcp;
    for (const stream of new Set([this.#tcp, this.#plain])) {
      for (const event of ["error", "close"]) stream.on(event, () => this.close());
    }
    connections.set(this.#plain, this);
    parser.emit("connection", this.#plain);
  }

  /** Whether a request has arrived whose response has not left completely. */
  get isBusy(): boolean {
    return this.#unanswered > 0;
  }

  /** Closes the socket at once. */
  close(): void {
    this.#plain.destroy();
    this.#tcp.destroy();
  }

  /** Called by `node:http` with each request. */
  receive(request: IncomingMessage, response: ServerResponse): void {
    if (++this.#unanswered > MAX_PIPELINED || this.#plain.destroyed) return this.close();
    this.options.onActivity();
    const answer = () => void this.#answer(request, response).catch(() => this.close());
    // A pipelined response gets the socket when the one before has left.
    if (response.socket) answer();
    else response.once("socket", answer);
  }

  /** Resolves when the response has left, or the connection has closed. */
  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { answer, onError, onActivity } = this.options;
    const closed = new Promise((resolve) => response.once("close", resolve));
    const reply = await answer(this.#requestOf(request), this.clientHost).catch(onError);
    if (reply instanceof Response) await sendStream(reply, response, closed);
    else await sendText(reply, response, closed);
    // Discards the part of the body that the handler has not read.
    request.resume();
    this.#unanswered--;
    onActivity();
  }

  #requestOf(request: IncomingMessage): HttpRequest {
    const { method = "", url = "", headers } = request;
    const origin = `${this.options.tls ? "https" : "http"}://${headers.host ?? "localhost"}`;
    return {
      method,
      url: url.startsWith("/") ? origin + url : url,
      headers: { get: (name) => headers[name]?.toString() ?? null },
      get body() {
        // A reader that gives up leaves the connection open, so that the client learns why.
        return ReadableStream.from(request.iterator({ destroyOnReturn: false }));
      },
    };
  }
}

async function sendText(reply: TextResponse, response: ServerResponse, closed: Promise<unknown>): Promise<void> {
  response.writeHead(reply.status, { ...reply.headers, "content-length": Buffer.byteLength(reply.text) });
  response.end(reply.text);
  await closed;
  reply.onSent?.();
}

async function sendStream(reply: Response, response: ServerResponse, closed: Promise<unknown>): Promise<void> {
  const reader = reply.body?.getReader();
  // Cancelling also ends a read that is waiting.
  void closed.then(() => reader?.cancel()).catch(() => {});
  response.writeHead(reply.status, Object.fromEntries(reply.headers));
  response.flushHeaders();
  while (reader !== undefined && response.req.method !== "HEAD") {
    const { done, value } = await reader.read();
    if (done) break;
    await new Promise<void>((resolve) => {
      const proceed = () => {
        response.off("close", proceed);
        resolve();
      };
      response.once("close", proceed).write(value, proceed);
    });
  }
  response.end();
  await closed;
}

/** Returns the plain side of a client's connection, before the handshake. */
function decrypted(tcp: Duplex, { identity, policy }: HttpTls): TLSSocket {
  const { cert, key } = identity;
  const secureContext = secureContexts.get(identity) ?? createSecureContext({ cert, key, ...policy.versions });
  secureContexts.set(identity, secureContext);
  const socket = new TLSSocket(tcp, { isServer: true, secureContext });
  // A paused TLS socket would continue decrypting into memory.
  const follow = () => socket.isPaused() ? tcp.pause() : tcp.resume();
  socket.on("pause", follow).on("resume", follow);
  finishEmptyWrites(socket);
  return socket.once("secure", () => {
    if (policy.unwanted.includes(socket.getCipher().standardName)) socket.destroy();
  });
}

/** Gives a Deno socket the interface of a Node.js stream, which closes when its writer has ended. */
function streamOf(socket: Deno.Conn): Duplex {
  const buffer = new Uint8Array(READ_BYTES);
  const writeAll = async (bytes: Uint8Array) => {
    for (let at = 0; at < bytes.length;) at += await socket.write(bytes.subarray(at));
  };
  return new Duplex({
    async read() {
      try {
        const count = await socket.read(buffer);
        this.push(count === null ? null : buffer.slice(0, count));
      } catch (error) {
        this.destroy(error as Error);
      }
    },
    write: (bytes, _encoding, done) => void writeAll(bytes).then(() => done(), done),
    final(done) {
      done();
      this.destroy();
    },
    destroy(error, done) {
      socket.close();
      done(error);
    },
  });
}
