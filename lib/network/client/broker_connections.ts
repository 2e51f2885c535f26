/**
 * Sends requests to other brokers. Keeps one connection per broker, opened on demand and reopened after it closes. A
 * request timeout closes the connection.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { InputOf, Message, ValueOf } from "../../protocol/schema.ts";
import { BrokerConnection, type InterBrokerAddress } from "./broker_connection.ts";
import { UntrustedBroker } from "../server/login.ts";

export interface BrokerConnectionsOptions {
  readonly clock: Clock;
  readonly logger?: Logger;
  /** The client id in this broker's requests. */
  readonly clientId: string;
  /** Returns a live broker's address; null if unknown. */
  addressOf(nodeId: number): InterBrokerAddress | null;
  /** Proves that this process belongs to the cluster. @throws {Error} */
  logIn?(connection: BrokerConnection): Promise<void>;
}

interface Link {
  readonly where: string;
  readonly opening: Promise<BrokerConnection | null>;
  /** Closes the connection, also while it is being opened. */
  readonly closing: AbortController;
}

/** Request timeout. */
const TIMEOUT_MS = 5000;

/** The connections to other brokers, by node id. */
export class BrokerConnections {
  readonly #links = new Map<number, Link>();
  /** Brokers whose certificate was refused, which is logged once. */
  readonly #untrusted = new Set<number>();
  #isClosed = false;

  constructor(private readonly options: BrokerConnectionsOptions) {}

  /** Sends a request. Resolves to the response, or to null on failure; the request may still have been executed. */
  async call<Request extends Message<unknown, unknown>, Response extends Message<unknown, unknown>>(
    nodeId: number,
    request: Request,
    response: Response,
    version: number,
    input: InputOf<Request>,
  ): Promise<ValueOf<Response> | null> {
    const calling = this.#linkTo(nodeId).then((link) => link?.call(request, response, version, input) ?? null);
    return await new Promise((resolve) => {
      const timer = this.options.clock.schedule(TIMEOUT_MS, () => {
        this.#drop(nodeId);
        resolve(null);
      });
      calling.catch(() => null).then((reply) => {
        timer.cancel();
        resolve(reply);
      });
    });
  }

  /** Closes all connections. Requests in flight resolve to null. */
  close(): void {
    this.#isClosed = true;
    for (const nodeId of [...this.#links.keys()]) this.#drop(nodeId);
  }

  async #linkTo(nodeId: number): Promise<BrokerConnection | null> {
    const address = this.options.addressOf(nodeId);
    if (address === null || this.#isClosed) return null;
    const where = `${address.host}:${address.port}`;
    const present = this.#links.get(nodeId);
    if (present !== undefined) {
      const link = await present.opening;
      if (link !== null && !link.isClosed && present.where === where) return link;
      if (this.#links.get(nodeId) === present) this.#drop(nodeId);
    }
    let link = this.#links.get(nodeId);
    if (link === undefined) {
      const closing = new AbortController();
      // A connect cannot be cancelled. Calls that went on waiting for it would time out and close the next link.
      const closed = new Promise<null>((resolve) => closing.signal.addEventListener("abort", () => resolve(null)));
      const opening = Promise.race([this.#open(nodeId, address, closing.signal).catch(() => null), closed]);
      link = { where, closing, opening };
      this.#links.set(nodeId, link);
    }
    return await link.opening;
  }

  async #open(nodeId: number, address: InterBrokerAddress, signal: AbortSignal): Promise<BrokerConnection> {
    const connection = await BrokerConnection.open(address, this.options.clientId, signal).catch((error) => {
      if (error instanceof UntrustedBroker && !this.#untrusted.has(nodeId)) {
        this.#untrusted.add(nodeId);
        this.options.logger?.warn("cannot log in at another broker", { broker: nodeId, error: error.message });
      }
      throw error;
    });
    this.#untrusted.delete(nodeId);
    signal.addEventListener("abort", () => connection.close());
    if (signal.aborted || this.#isClosed) connection.close();
    else if (address.interBroker) await this.options.logIn?.(connection).catch(() => connection.close());
    return connection;
  }

  #drop(nodeId: number): void {
    this.#links.get(nodeId)?.closing.abort();
    this.#links.delete(nodeId);
  }
}
