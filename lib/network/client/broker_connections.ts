/**
 * Sends requests to other brokers. Keeps one connection per broker, opened on demand and reopened after it closes. A
 * request timeout closes the connection.
 */

import type { Clock } from "../../base/clock.ts";
import { formatAddress } from "../../base/ip_address.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import type { InputOf, Message, ValueOf } from "../../protocol/schema.ts";
import { UntrustedBroker } from "../server/login.ts";
import { Connection, ConnectionFailure, type SendRequest, type Transport } from "./connection.ts";
import { connectInterBroker, type InterBrokerAddress } from "./transport.ts";

export interface BrokerConnectionsOptions {
  readonly clock: Clock;
  readonly logger?: Logger;
  /** The client id in this broker's requests. */
  readonly clientId: string;
  /** Returns a live broker's address; null if unknown. */
  addressOf(nodeId: number): InterBrokerAddress | null;
  /** Proves that this process belongs to the cluster; see {@link Transport.logIn}. */
  logIn?(exchange: SendRequest, serverCertificate: Uint8Array | null): Promise<number>;
}

/** Default request timeout. */
const TIMEOUT_MS = 5000;

/** The connections to other brokers, by node id. */
export class BrokerConnections {
  readonly #connections = new Map<number, Connection>();
  /** Brokers at whose address nothing was listening at the last attempt to connect. */
  readonly #absent = new Set<number>();
  #isClosed = false;

  constructor(private readonly options: BrokerConnectionsOptions) {}

  /** Sends a request. Resolves to the response, or to null on failure; the request may still have been executed. */
  async call<Request extends Message<unknown, unknown>, Response extends Message<unknown, unknown>>(
    nodeId: number,
    request: Request,
    response: Response,
    version: number,
    input: InputOf<Request>,
    limitMs = TIMEOUT_MS,
  ): Promise<ValueOf<Response> | null> {
    const { clock } = this.options;
    const deadlineMs = clock.monotonicMs() + limitMs;
    const shared = this.#connections.get(nodeId);
    // If an earlier request's attempt to connect fails, this request makes its own.
    if (shared?.isReady === false) await shared.ready(TIMEOUT_MS).catch(() => {});
    const timeoutMs = deadlineMs - clock.monotonicMs();
    if (timeoutMs <= 0) return null;
    return await this.#connectionTo(nodeId)?.call(request, response, input, { version, timeoutMs }).catch(() => null) ??
      null;
  }

  /** Returns whether the last attempt to connect was refused (ECONNREFUSED). A timeout says less, and does not count. */
  wasRefused(nodeId: number): boolean {
    return this.#absent.has(nodeId);
  }

  /** Closes all connections. Requests in flight resolve to null. */
  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.values()) connection.close();
  }

  #connectionTo(nodeId: number): Connection | null {
    const address = this.options.addressOf(nodeId);
    if (address === null || this.#isClosed) return null;
    const kept = this.#connections.get(nodeId);
    if (kept?.address === formatAddress(address) && !kept.isClosed) return kept;
    kept?.close();
    const connection = new Connection(address, {
      clock: this.options.clock,
      clientId: this.options.clientId,
      connect: (_, signal) => this.#connect(nodeId, address, signal),
      negotiatesVersions: false,
    });
    this.#connections.set(nodeId, connection);
    return connection;
  }

  async #connect(nodeId: number, address: InterBrokerAddress, signal: AbortSignal): Promise<Transport> {
    const { socket, serverCertificate } = await connectInterBroker(address, signal).catch((error) => {
      if (error instanceof UntrustedBroker) this.#report(nodeId, error);
      if (error?.code === "ECONNREFUSED") this.#absent.add(nodeId);
      throw error;
    });
    this.#absent.delete(nodeId);
    const logIn = async (exchange: SendRequest) => {
      const lifetimeMs = await this.options.logIn?.(exchange, serverCertificate).catch((error) => {
        // A lost connection is not worth a log line: brokers stop and restart.
        if (!(error instanceof ConnectionFailure)) this.#report(nodeId, error);
        throw error;
      });
      return lifetimeMs ?? 0;
    };
    return { socket, logIn };
  }

  #report(broker: number, error: unknown): void {
    this.options.logger?.warn("cannot authenticate to another broker", {
      broker,
      error: errorText(error, { forPeople: true }),
    });
  }
}

/** Connections to the other brokers, real or simulated. */
export type InterBrokerConnections = Pick<BrokerConnections, "call" | "wasRefused" | "close">;
