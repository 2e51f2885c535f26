/**
 * Accepts clients on one address. Binding and serving are separate steps, so the port is known, and clients can queue
 * in the backlog, before the broker is ready.
 *
 * A failed accept never stops the listener. If the process is out of file descriptors, for example, it retries with
 * backoff until closed connections free some.
 */

import { hasClientLeft } from "../../base/accept_errors.ts";
import { Backoff } from "../../base/async/retry.ts";
import { type Clock, sleep, yieldToEventLoop } from "../../base/clock.ts";
import { unmappedHost } from "../../base/ip_address.ts";
import { listenOn } from "../../base/listener_sockets.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { Socket } from "./connection.ts";
import type { ConnectionRegistry } from "./connection_registry.ts";
import type { ListenerInfo } from "./handler.ts";

const ACCEPT_BACKOFF = { minMs: 10, maxMs: 1000 };
/** In a burst of connections, the listener yields to open connections after this many accepts. */
const ACCEPTS_PER_TURN = 4;

/** A listener's bind and advertised addresses. */
export interface ListenerAddress {
  readonly name: string;
  readonly hostname: string;
  /** 0 for any free port. */
  readonly port: number;
  readonly advertisedHost: string;
  /** Null for the port that is bound. */
  readonly advertisedPort: number | null;
}

/** The subset of a listening socket that is used here. */
export interface Acceptor {
  readonly addr: { readonly port: number };
  accept(): Promise<AcceptedSocket>;
  close(): void;
}

/** A socket that has just been accepted. */
export interface AcceptedSocket extends Socket, Partial<Pick<Deno.TcpConn, "setNoDelay" | "setKeepAlive">> {
  readonly remoteAddr: { readonly hostname: string; readonly port?: number };
}

type AcceptServices = { readonly clock: Clock; readonly logger: Logger };

/** The sockets of one listener and their accept loops. */
export class BrokerListener {
  readonly info: ListenerInfo;
  /** The address that is bound. */
  readonly hostname: string;
  readonly port: number;
  readonly #acceptors: readonly Acceptor[];
  readonly #stop = new AbortController();
  #accepting: Promise<unknown> = Promise.resolve();

  /** `acceptors` must already be bound to `address`. */
  constructor(address: ListenerAddress, ...acceptors: Acceptor[]) {
    this.#acceptors = acceptors;
    this.hostname = address.hostname;
    this.port = acceptors[0].addr.port;
    this.info = {
      name: address.name,
      advertisedHost: address.advertisedHost,
      advertisedPort: address.advertisedPort ?? this.port,
    };
  }

  /**
   * Binds the address. `backlog` is how many clients may wait to be accepted (socket.listen.backlog.size).
   *
   * @throws {Deno.errors.AddrInUse} or another OS error, if binding fails
   */
  static bind(address: ListenerAddress, backlog?: number): BrokerListener {
    const { hostname, port } = address;
    return new BrokerListener(address, ...listenOn(hostname, port, backlog));
  }

  /** Accepts clients until {@link close}; resolves then. */
  async serve(registry: ConnectionRegistry, services: AcceptServices): Promise<void> {
    this.#accepting = Promise.all(this.#acceptors.map((acceptor) => this.#acceptAll(acceptor, registry, services)));
    await this.#accepting;
  }

  async #acceptAll(acceptor: Acceptor, registry: ConnectionRegistry, { clock, logger }: AcceptServices) {
    const { signal } = this.#stop;
    const backoff = new Backoff(ACCEPT_BACKOFF);
    let accepted = 0;
    while (!signal.aborted) {
      let socket: AcceptedSocket;
      try {
        socket = await acceptor.accept();
      } catch (error) {
        if (signal.aborted) return;
        if (hasClientLeft(error)) continue;
        logger.error("connections cannot be accepted", { listener: this.info.name, error });
        await sleep(clock, backoff.nextMs(), signal).catch(() => {});
        continue;
      }
      if (signal.aborted) return socket.close();
      backoff.reset();
      const waitMs = this.#admit(socket, registry);
      accepted = waitMs > 0 ? 0 : accepted + 1;
      if (waitMs > 0) await sleep(clock, waitMs, signal).catch(() => {});
      else if (accepted % ACCEPTS_PER_TURN === 0) await yieldToEventLoop();
    }
  }

  /** Stops accepting at once, and resolves when the port is free. Existing connections stay open. */
  async close(): Promise<void> {
    if (!this.#stop.signal.aborted) this.#acceptors.forEach((acceptor) => acceptor.close());
    this.#stop.abort();
    // Deno keeps a socket listening until its pending accept has ended.
    await this.#accepting;
  }

  #admit(socket: AcceptedSocket, registry: ConnectionRegistry): number {
    try {
      socket.setNoDelay?.(true);
      socket.setKeepAlive?.(true);
    } catch {
      // The client has already disconnected; the first read will detect it.
    }
    return registry.admit(socket, {
      listener: this.info,
      clientHost: unmappedHost(socket.remoteAddr.hostname),
      clientPort: socket.remoteAddr.port,
    });
  }
}

/** Returns the host of an address, with IPv4-mapped IPv6 addresses converted to IPv4. */
