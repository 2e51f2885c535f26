/** An admin client connection. Sends one request at a time, in the highest version that both sides support. */

import { errorName } from "../../base/errors.ts";
import { decode, encode } from "../../protocol/codec.ts";
import { requestHeaderVersion, responseHeaderVersion, writeRequestHeader } from "../../protocol/header.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../protocol/messages/api_versions.ts";
import { offsetCommitRequest } from "../../protocol/messages/offset_commit.ts";
import { offsetFetchRequest } from "../../protocol/messages/offset_fetch.ts";
import { saslAuthenticateRequest, saslAuthenticateResponse } from "../../protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest, saslHandshakeResponse } from "../../protocol/messages/sasl_handshake.ts";
import type { Message } from "../../protocol/schema.ts";
import { Writer } from "../../protocol/writer.ts";
import type { ClientSecurity, Transport } from "../../admin/operations/security.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { Mutex } from "../../base/async/mutex.ts";

/** A request failed because of a network error, a timeout or a protocol mismatch. */
export class ConnectionFailure extends Error {
  override readonly name = "ConnectionFailure";
}

/** The versions of APIs that a broker serves, by API key. */
type ServedVersions = ReadonlyMap<number, { readonly minVersion: number; readonly maxVersion: number }>;

/** Highest versions that identify topics by name. Later versions use topic ids. */
const byName: Readonly<Record<number, number>> = { [offsetCommitRequest.apiKey]: 9, [offsetFetchRequest.apiKey]: 9 };
const CLIENT_ID = "kaas-admin";
/** The share of its lifetime after which a session is renewed. */
const RENEWAL_SHARE = 0.8;
const LENGTH_BYTES = 4;
/** A larger response size means that the peer is not a Kafka broker. */
const MAX_REPLY_BYTES = 256 * 1024 * 1024;

/** A connection to one broker. */
export class Connection {
  readonly #turns = new Mutex();
  #nextCorrelationId = 1;
  #served: ServedVersions = new Map();
  #closed = false;
  /** When the session must be renewed (KIP-368). */
  #renewalMs = Infinity;

  private constructor(
    private readonly socket: Transport["socket"],
    readonly address: string,
    private readonly security: ClientSecurity,
  ) {}

  /** Connects, fetches the API versions and logs in. @throws {ConnectionFailure} @throws {CommandFailure} */
  static async open(host: string, port: number, timeoutMs: number, security: ClientSecurity = {}): Promise<Connection> {
    const address = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
    let transport: Transport;
    try {
      transport = await within(timeoutMs, connect(host, port, security), (late) => late.socket.close());
    } catch (error) {
      throw new ConnectionFailure(`cannot reach ${address}: ${reason(error)}`);
    }
    const connection = new Connection(transport.socket, address, { ...security, sasl: transport.sasl });
    const own = { clientSoftwareName: CLIENT_ID, clientSoftwareVersion: "1" };
    const { errorCode, apiKeys } = await connection.#exchange(
      apiVersionsRequest,
      apiVersionsResponse,
      0,
      own,
      timeoutMs,
    );
    if (errorCode !== 0) throw new ConnectionFailure(`${address} rejected ApiVersions (error ${errorCode})`);
    connection.#served = new Map(apiKeys.map(({ apiKey, ...versions }) => [apiKey, versions]));
    await connection.#logIn(timeoutMs);
    return connection;
  }

  get isOpen(): boolean {
    return !this.#closed;
  }

  /** Reports whether the broker supports a usable version of the API. */
  serves(request: Message<unknown, unknown>): boolean {
    return this.#versionOf(request) !== null;
  }

  /** Sends a request and returns its response. @throws {ConnectionFailure} a failed exchange closes the connection */
  call<Input, Value>(
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
    timeoutMs: number,
  ): Promise<Value> {
    return this.#turns.run(() => this.#call(request, response, value, timeoutMs));
  }

  async #call<Input, Value>(
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
    timeoutMs: number,
  ): Promise<Value> {
    const version = this.#versionOf(request as Message<unknown, unknown>);
    if (version === null) {
      throw new ConnectionFailure(`${this.address} does not support ${request.name.replace(/Request$/, "")}`);
    }
    if (performance.now() >= this.#renewalMs) await this.#logIn(timeoutMs);
    return await this.#exchange(request, response, version, value, timeoutMs);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.socket.close();
  }

  /** Runs SASL, if it is configured. @throws {CommandFailure} if the broker refuses, since a retry would not help */
  async #logIn(timeoutMs: number): Promise<void> {
    if (this.security.sasl === undefined) return;
    this.#renewalMs = Infinity;
    try {
      const { logIn } = await import("../../security/sasl/client.ts");
      const credentials = await this.security.sasl();
      const { errorCode, mechanisms } = await this.#call(
        saslHandshakeRequest,
        saslHandshakeResponse,
        credentials,
        timeoutMs,
      );
      if (errorCode !== 0) throw new Error(`the listener offers ${mechanisms.join(", ") || "no SASL"}`);
      await logIn(credentials, async (message) => {
        const authBytes = new TextEncoder().encode(message);
        const reply = await this.#call(saslAuthenticateRequest, saslAuthenticateResponse, { authBytes }, timeoutMs);
        if (reply.errorCode !== 0) throw new Error(reply.errorMessage ?? errorName(reply.errorCode));
        this.#renewalMs = performance.now() + (Number(reply.sessionLifetimeMs) * RENEWAL_SHARE || Infinity);
        return new TextDecoder().decode(reply.authBytes);
      });
    } catch (error) {
      this.close();
      throw error instanceof ConnectionFailure
        ? error
        : new CommandFailure(`cannot log in at ${this.address}: ${reason(error)}`);
    }
  }

  /** Guesses why the broker has closed a new connection. */
  #hint(): string {
    const { tls, sasl } = this.security;
    if (this.#served.size === 0) {
      return tls ? "; does it use TLS, and accept this client certificate?" : "; does it need --tls?";
    }
    const wasSecondRequest = this.#nextCorrelationId === 3;
    return wasSecondRequest && !sasl ? "; does it need --username?" : "";
  }

  #versionOf(request: Message<unknown, unknown>): number | null {
    const served = this.#served.get(request.apiKey);
    if (served === undefined) return null;
    const version = Math.min(served.maxVersion, byName[request.apiKey] ?? request.maxVersion);
    return version >= Math.max(served.minVersion, request.minVersion) ? version : null;
  }

  async #exchange<Input, Value>(
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    version: number,
    value: Input,
    timeoutMs: number,
  ): Promise<Value> {
    const correlationId = this.#nextCorrelationId++;
    const writer = new Writer();
    writer.beginFrame();
    const header = {
      apiKey: request.apiKey,
      apiVersion: version,
      correlationId,
      clientId: this.security.clientId ?? CLIENT_ID,
    };
    writeRequestHeader(writer, header, requestHeaderVersion(request, version));
    encode(request, version, value, writer);
    writer.endFrame();
    try {
      const frame = await within(timeoutMs, this.#roundTrip(writer.finish(), correlationId));
      return decode(response, version, frame, responseHeaderVersion(response, version) === 1 ? 5 : 4);
    } catch (error) {
      this.close();
      if (error instanceof ConnectionFailure) throw error;
      throw new ConnectionFailure(`${request.name} to ${this.address} failed: ${reason(error)}`);
    }
  }

  async #roundTrip(chunks: readonly Uint8Array[], correlationId: number): Promise<Uint8Array> {
    for (const chunk of chunks) {
      for (let sent = 0; sent < chunk.length;) sent += await this.socket.write(chunk.subarray(sent));
    }
    const length = new DataView((await this.#read(LENGTH_BYTES)).buffer).getInt32(0);
    if (length < 4 || length > MAX_REPLY_BYTES) {
      throw new ConnectionFailure(`${this.address} is not a Kafka broker${this.#hint()}`);
    }
    const frame = await this.#read(length);
    const answered = new DataView(frame.buffer).getInt32(0);
    if (answered !== correlationId) throw new ConnectionFailure(`${this.address} responded out of order`);
    return frame;
  }

  async #read(length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    for (let filled = 0; filled < length;) {
      const read = await this.socket.read(bytes.subarray(filled)).catch((error) => {
        if (error instanceof Deno.errors.UnexpectedEof || error instanceof Deno.errors.ConnectionReset) return null;
        throw error;
      });
      if (read === null) throw new ConnectionFailure(`${this.address} closed the connection${this.#hint()}`);
      filled += read;
    }
    return bytes;
  }
}

async function connect(hostname: string, port: number, { tls, sasl, connect }: ClientSecurity): Promise<Transport> {
  if (connect) return await connect(hostname, port);
  return { socket: await (tls ? Deno.connectTls({ ...tls, hostname, port }) : Deno.connect({ hostname, port })), sasl };
}

/** Awaits `promise` with a timeout. A result that arrives after the timeout is passed to `tooLate`. */
async function within<T>(timeoutMs: number, promise: Promise<T>, tooLate: (value: T) => void = () => {}): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isOver = false;
  const over = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      isOver = true;
      reject(new Error(`no response within ${timeoutMs} ms`));
    }, timeoutMs);
  });
  promise.then((value) => isOver && tooLate(value), () => {});
  try {
    return await Promise.race([promise, over]);
  } finally {
    clearTimeout(timer);
  }
}

function reason(error: unknown): string {
  if (error instanceof Deno.errors.ConnectionRefused) return "connection refused";
  return error instanceof Error ? error.message : String(error);
}
