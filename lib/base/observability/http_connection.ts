/**
 * HTTP/1.1 on one accepted socket, by `node:http`, and for HTTPS `node:tls`.
 *
 * A connection takes bounded memory. Its requests are answered one at a time, each piece of a response waits until the
 * one before has left, and the socket is not read while earlier input is waiting.
 */

import { Buffer } from "node:buffer";
import { type IncomingMessage, Server, type ServerResponse } from "node:http";
import { Duplex } from "node:stream";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { yieldToEventLoop } from "../clock.ts";
import type { HttpHandler, HttpRequest, HttpTls, TextResponse } from "./http_handler.ts";

const READ_BYTES = 16 * 1024;
/** `node:http` parses all requests in its input at once, so it gets this much at a time. */
const PARSE_BYTES = 1024;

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
  /** Asked before each response. If false, the connection ends after that response. */
  keepsAlive(): boolean;
  /** Called when a request has arrived, and when its response has left. */
  onActivity(): void;
  onClose(): void;
}

/** Serves a socket from its creation until either side closes. */
export class HttpConnection {
  /** The requests whose responses have not left yet. The first is being answered. */
  readonly #pending: { readonly request: IncomingMessage; readonly response: ServerResponse }[] = [];
  /** What `node:http` reads and writes. */
  readonly #plain: Duplex;
  /** Resolves when all input so far has been parsed. */
  #parsed = Promise.resolve();
  #isAnswering = false;
  #onInputConsumed = () => {};

  constructor(socket: Deno.Conn, private readonly options: HttpConnectionOptions) {
    // A paused TLS socket would continue decrypting into memory, so the wait for the parser is below TLS.
    const tcp = streamOf(socket, () => this.#parsed);
    const source = options.tls ? decrypted(tcp, options.tls, () => this.close()) : tcp;
    this.#plain = new Duplex({
      read() {},
      // `node:http` ends some responses with an empty write, which a TLS socket would never finish.
      write: (bytes, _encoding, done) => void (bytes.length > 0 ? source.write(bytes, done) : done()),
      final: (done) => void source.end(done),
      destroy(error, done) {
        source.destroy();
        tcp.destroy();
        done(error);
      },
    });
    source.on("data", (bytes) => this.#parsed = this.#parsed.then(() => this.#parse(bytes)));
    source.on("end", () => this.#parsed.then(() => this.#plain.push(null)));
    this.#plain.on("resume", () => this.#onInputConsumed());
    for (const stream of new Set([tcp, source, this.#plain])) {
      for (const event of ["error", "close"]) stream.on(event, () => this.close());
    }
    tcp.once("close", options.onClose);
    connections.set(this.#plain, this);
    parser.emit("connection", this.#plain);
  }

  /** Whether a request has arrived whose response has not left completely. */
  get isBusy(): boolean {
    return this.#pending.length > 0;
  }

  /** Closes the socket at once. */
  close(): void {
    this.#plain.destroy();
  }

  /** Called by `node:http` with each request. */
  receive(request: IncomingMessage, response: ServerResponse): void {
    this.#pending.push({ request, response });
    if (!this.#isAnswering) void this.#answerPending();
    this.options.onActivity();
  }

  async #answerPending(): Promise<void> {
    this.#isAnswering = true;
    while (this.#pending.length > 0 && !this.#plain.destroyed) {
      const [{ request, response }] = this.#pending;
      await this.#answer(request, response).catch(() => this.close());
      // Discards the part of the body that the handler has not read.
      request.resume();
      this.#pending.shift();
      this.#onInputConsumed();
      this.options.onActivity();
      if (this.#pending.length > 0) await yieldToEventLoop();
    }
    this.#isAnswering = false;
  }

  /** Resolves when the response has left, or the connection has closed. */
  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { answer, onError, clientHost, keepsAlive } = this.options;
    const closed = new Promise((resolve) => response.once("close", resolve));
    const reply = await answer(this.#requestOf(request), clientHost).catch(onError);
    if (!keepsAlive()) response.setHeader("connection", "close");
    if (reply instanceof Response) await sendStream(reply, response, closed);
    else await sendText(reply, response, closed);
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

  /** Passes input to `node:http`, but not while a request waits for its turn, or a body for its reader. */
  async #parse(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += PARSE_BYTES) {
      while (this.#pending.length > 1 || this.#plain.isPaused()) {
        await new Promise<void>((resolve) => this.#onInputConsumed = resolve);
      }
      if (!this.#plain.destroyed) this.#plain.push(bytes.subarray(at, at + PARSE_BYTES));
    }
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
function decrypted(tcp: Duplex, { identity, policy }: HttpTls, refuse: () => void): TLSSocket {
  const { cert, key } = identity;
  const secureContext = secureContexts.get(identity) ?? createSecureContext({ cert, key, ...policy.versions });
  secureContexts.set(identity, secureContext);
  const socket = new TLSSocket(tcp, { isServer: true, secureContext });
  return socket.once("secure", () => {
    if (policy.unwanted.includes(socket.getCipher().standardName)) refuse();
  });
}

/** Gives a Deno socket the interface of a Node.js stream, which closes when its writer has ended. */
function streamOf(socket: Deno.Conn, beforeRead: () => Promise<void>): Duplex {
  const buffer = new Uint8Array(READ_BYTES);
  const writeAll = async (bytes: Uint8Array) => {
    for (let at = 0; at < bytes.length;) at += await socket.write(bytes.subarray(at));
  };
  return new Duplex({
    async read() {
      try {
        await beforeRead();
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
