/**
 * A client's connection to one broker. Brokers, commands and the console all use this class.
 *
 * Requests are pipelined. A timeout or any other error closes the connection and fails all requests in flight.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { type Clock, finishesWithin, nextTurn } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { formatAddress, type HostAndPort } from "../../base/ip_address.ts";
import { decode, encode } from "../../protocol/codec.ts";
import { requestHeaderVersion, responseHeaderVersion, writeRequestHeader } from "../../protocol/header.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../protocol/messages/api_versions.ts";
import { offsetCommitRequest } from "../../protocol/messages/offset_commit.ts";
import { offsetFetchRequest } from "../../protocol/messages/offset_fetch.ts";
import { type AnyMessage, type Message, ZERO_UUID } from "../../protocol/schema.ts";
import { Writer } from "../../protocol/writer.ts";
import type { Socket } from "../server/connection.ts";

/** A network error, a timeout or a protocol mismatch. The broker may still have executed the request. */
export class ConnectionFailure extends CommandFailure {}

/** The broker lacks an API, as Apache Kafka lacks those of kaas. A retry would not help. */
export class UnsupportedApi extends ConnectionFailure {}

/** Sends a request and resolves to its response. */
export type SendRequest = <Input, Value>(
  request: Message<unknown, Input>,
  response: Message<Value, unknown>,
  value: Input,
) => Promise<Value>;

/** An open socket, and how to authenticate on that socket. */
export interface Transport {
  readonly socket: Socket;
  readonly hasTls?: boolean;
  /** Runs SASL. Resolves to the lifetime of the session in ms, or 0 for no limit. */
  readonly logIn?: ((exchange: SendRequest) => Promise<number>) | undefined;
}

/** Opens a socket. The signal aborts when the connection closes. */
export type Connect = (address: HostAndPort, signal: AbortSignal) => Promise<Transport>;

export interface ConnectionOptions {
  readonly clock: Clock;
  readonly clientId: string;
  readonly connect: Connect;
  /** Whether to begin with ApiVersions. Otherwise the broker is taken to support the same versions as this process. */
  readonly negotiatesVersions: boolean;
}

/** Highest versions that identify topics by name. Later versions need the IDs, which not every request has. */
const byName: Readonly<Record<number, number>> = { [offsetCommitRequest.apiKey]: 9, [offsetFetchRequest.apiKey]: 9 };
/** The fraction of its lifetime after which a session is renewed (KIP-368). */
const RENEWAL_FRACTION = 0.8;
/** A larger response size means that the peer is not a Kafka broker. */
const MAX_RESPONSE_BYTES = 256 * 1024 * 1024;

/** Starts to connect when it is constructed. Requests wait until the connection has authenticated. */
export class Connection {
  /** `host:port`. */
  readonly address: string;
  readonly #opened = Promise.withResolvers<void>();
  readonly #closing = new AbortController();
  /** Why the connection is closed; null while it is open. */
  #failure: CommandFailure | null = null;
  /** Held while a request is written, and throughout authentication. */
  readonly #sending = new Mutex();
  /** The awaited response frames, by correlation id. */
  readonly #inFlight = new Map<number, PromiseWithResolvers<Uint8Array>>();
  #transport: Transport | null = null;
  #hasOpened = false;
  #correlationId = 0;
  #responseCount = 0;
  /** The broker's versions by API key, if they were negotiated. */
  #versions: ReadonlyMap<number, { readonly minVersion: number; readonly maxVersion: number }> | null = null;
  /** When the session must be renewed, in monotonic ms. */
  #renewalMs = Infinity;

  constructor(address: HostAndPort, private readonly options: ConnectionOptions) {
    this.address = formatAddress(address);
    this.#open(address).then(this.#opened.resolve, (error) => this.#fail(error));
  }

  /** Whether a request would be sent without waiting for the connection. */
  get isReady(): boolean {
    return this.#hasOpened && !this.isClosed;
  }

  get isClosed(): boolean {
    return this.#failure !== null;
  }

  /**
   * Resolves when the connection has authenticated.
   * @throws {ConnectionFailure}
   * @throws {CommandFailure} if the authentication fails, since a retry would not help
   */
  async ready(timeoutMs: number): Promise<void> {
    await this.#within(timeoutMs, this.#opened.promise);
    if (this.#failure !== null) throw this.#failure;
  }

  /** Returns the highest version that both sides support, or null. The connection must be {@link ready}. */
  versionOf(request: AnyMessage, isById: boolean = false): number | null {
    const served = this.#versions === null ? request : this.#versions.get(request.apiKey);
    if (served === undefined) return null;
    const version = Math.min(
      served.maxVersion,
      request.maxVersion,
      isById ? Infinity : byName[request.apiKey] ?? Infinity,
    );
    return version >= Math.max(served.minVersion, request.minVersion) ? version : null;
  }

  /** Sends a request, by default in its {@link versionOf}. Resolves to the response. @throws as {@link ready} does */
  call<Input, Value>(
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
    { timeoutMs, version }: { readonly timeoutMs: number; readonly version?: number },
  ): Promise<Value> {
    const sending = this.#sending.run(async () => {
      await this.#opened.promise;
      if (this.options.clock.monotonicMs() >= this.#renewalMs) await this.#logIn();
      return await this.#send(request, value, version ?? this.versionOf(request, hasTopicIds(value)));
    });
    return this.#within(timeoutMs, sending.then((sent) => this.#responseTo(sent, response)));
  }

  close(): void {
    this.#fail(new ConnectionFailure(`the connection to ${this.address} was closed`));
  }

  /** Closes the connection. Returns the first failure, which all requests get. */
  #fail(error: unknown): CommandFailure {
    if (this.#failure !== null) return this.#failure;
    const what = this.#transport === null ? `cannot reach ${this.address}` : `a request to ${this.address} failed`;
    const failure = error instanceof CommandFailure ? error : new ConnectionFailure(`${what}: ${reason(error)}`);
    this.#failure = failure;
    this.#closing.abort();
    this.#transport?.socket.close();
    this.#opened.resolve();
    for (const { reject } of this.#inFlight.values()) reject(failure);
    this.#inFlight.clear();
    return failure;
  }

  async #within<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
    if (await finishesWithin(this.options.clock, timeoutMs, work)) return await work;
    throw this.#fail(new Error(`no response within ${timeoutMs} ms`));
  }

  async #open(address: HostAndPort): Promise<void> {
    const transport = await this.options.connect(address, this.#closing.signal);
    // A TCP connect cannot be cancelled.
    if (this.isClosed) return transport.socket.close();
    this.#transport = transport;
    // A broker closes the connection after it has refused an authentication. That last response must be handled first.
    this.#receive().catch((error) => nextTurn().then(() => this.#fail(error)));
    if (this.options.negotiatesVersions) {
      const sent = await this.#send(apiVersionsRequest, { clientSoftwareName: "", clientSoftwareVersion: "" }, 0);
      const { errorCode, apiKeys } = await this.#responseTo(sent, apiVersionsResponse);
      if (errorCode !== 0) throw new ConnectionFailure(`${this.address} rejected ApiVersions (error ${errorCode})`);
      this.#versions = new Map(apiKeys.map((api) => [api.apiKey, api]));
    }
    await this.#logIn();
    this.#hasOpened = true;
  }

  async #logIn(): Promise<void> {
    // No other request may overlap with a SASL exchange.
    await Promise.all(this.#inFlight.values().map(({ promise }) => promise));
    try {
      const lifetimeMs = await this.#transport!.logIn?.(async (request, response, value) =>
        await this.#responseTo(await this.#send(request, value), response)
      );
      this.#renewalMs = lifetimeMs ? this.options.clock.monotonicMs() + lifetimeMs * RENEWAL_FRACTION : Infinity;
    } catch (error) {
      if (error instanceof ConnectionFailure) throw this.#fail(error);
      throw this.#fail(new CommandFailure(`cannot authenticate to ${this.address}: ${reason(error)}`));
    }
  }

  /** Resolves when the request has been written. */
  async #send<Input>(request: Message<unknown, Input>, value: Input, version = this.versionOf(request)): Promise<Sent> {
    if (this.#failure !== null) throw this.#failure;
    if (version === null) {
      throw new UnsupportedApi(`${this.address} does not support ${request.name.replace(/Request$/, "")}`);
    }
    const correlationId = this.#correlationId = (this.#correlationId + 1) & 0x7fff_ffff;
    const header = { apiKey: request.apiKey, apiVersion: version, correlationId, clientId: this.options.clientId };
    const writer = new Writer();
    writer.beginFrame();
    writeRequestHeader(writer, header, requestHeaderVersion(request, version));
    encode(request, version, value, writer);
    writer.endFrame();
    const frame = Promise.withResolvers<Uint8Array>();
    // The connection may fail during the write, before the caller awaits the response.
    frame.promise.catch(() => {});
    this.#inFlight.set(correlationId, frame);
    await this.#write(writer.finish()).catch((error) => this.#fail(error));
    return { version, frame: frame.promise };
  }

  async #responseTo<Value>({ version, frame }: Sent, response: Message<Value, unknown>): Promise<Value> {
    try {
      return decode(response, version, await frame, responseHeaderVersion(response, version) === 1 ? 5 : 4);
    } catch (error) {
      throw this.#fail(error);
    }
  }

  /** Passes response frames to their requests, until the connection fails. */
  async #receive(): Promise<never> {
    for (;; this.#responseCount++) {
      const length = new DataView((await this.#read(4)).buffer).getInt32(0);
      if (length < 4 || length > MAX_RESPONSE_BYTES) {
        throw new ConnectionFailure(`${this.address} did not answer in the Kafka protocol${this.#hint()}`);
      }
      const frame = await this.#read(length);
      const correlationId = new DataView(frame.buffer).getInt32(0);
      this.#inFlight.get(correlationId)?.resolve(frame);
      if (!this.#inFlight.delete(correlationId)) throw new Error("the response matches no request");
    }
  }

  async #write(chunks: readonly Uint8Array[]): Promise<void> {
    for (const chunk of chunks) {
      for (let sent = 0; sent < chunk.length;) sent += await this.#transport!.socket.write(chunk.subarray(sent));
    }
  }

  async #read(length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    for (let filled = 0; filled < length;) {
      const read = await this.#transport!.socket.read(bytes.subarray(filled)).catch((error) => {
        if (error instanceof Deno.errors.UnexpectedEof || error instanceof Deno.errors.ConnectionReset) return null;
        // In TLS 1.3, a client learns only now that its certificate was refused.
        if (this.#responseCount === 0 && /alert|ECONNRESET|is closed$/i.test(error.message)) return null;
        throw error;
      });
      if (read === null) throw new ConnectionFailure(`${this.address} closed the connection${this.#hint()}`);
      filled += read;
    }
    return bytes;
  }

  /** Guesses why the broker has closed a new connection. */
  #hint(): string {
    const { hasTls, logIn } = this.#transport!;
    if (this.#responseCount > 0) return this.#responseCount === 1 && !logIn ? "; does it need --username?" : "";
    return hasTls
      ? "; does it use TLS, and accept this client certificate?"
      : "; a secured broker needs --command-config, --profile or --tls";
  }
}

/** A request that has been written, and the frame of its response. */
interface Sent {
  readonly version: number;
  readonly frame: Promise<Uint8Array>;
}

function hasTopicIds(request: unknown): boolean {
  const { topics } = request as { readonly topics?: readonly { readonly topicId?: string }[] | null };
  return topics?.every(({ topicId = ZERO_UUID }) => topicId !== ZERO_UUID) ?? false;
}

function reason(error: unknown): string {
  if (error instanceof Deno.errors.ConnectionRefused) return "connection refused";
  return error instanceof Error ? error.message : String(error);
}
