/**
 * Prompts clients to refresh their metadata after a broker has gone silent. Nothing closes their connections to that
 * broker, so they would wait for their own timeouts, long after its partitions have new leaders.
 *
 * A prompt is a retriable error for one partition of one Fetch or idempotent Produce request. Each connection that was
 * in use before the failover gets one prompt. For some clients a retriable error is a loss, so only the libraries in
 * {@link PROMPTED} get any. Transactional producers get none: librdkafka hangs if it forgets the broker that it has cached
 * as a group's coordinator, and Java's transactions failed more often.
 */

import { type Clock, until } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { type Metric, metricsBy } from "../../../base/observability/metric.ts";
import type { Heartbeats } from "../../../cluster/membership/heartbeats.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import type { ClientLibrary } from "../../../network/server/client_library.ts";
import type { ConnectionState } from "../../../network/server/handler.ts";

/** The oldest version of each library that is known to gain; see `deno task bench client-failures`. */
const PROMPTED = {
  Java: { major: 3, minor: 9 },
  librdkafka: { major: 2, minor: 11 },
  "franz-go": { major: 1, minor: 22 },
} as const;
/** The major version with KIP-1102. */
const JAVA_REBOOTSTRAPS_SINCE = 4;
/** By this time, clients with the default `metadata.max.age.ms` have refreshed by themselves. */
const EXPIRY_MS = 300_000;
/** By this time, Java's requests to the silent broker are about to time out, and a new bootstrap could only delay it. */
const REBOOTSTRAP_EXPIRY_MS = 20_000;
/** Spreads the Metadata requests of many clients. */
const PACE = { prompts: 100, periodMs: 100 };
/** How long the other brokers get to apply the assignment. One of them may be silent too. */
const PROPAGATION = { intervalMs: 20, timeoutMs: 5000 };

type Connection = Pick<ConnectionState, "library">;

export interface RefreshPromptsOptions {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly heartbeats: Pick<Heartbeats, "haveApplied">;
}

export class RefreshPrompts {
  /** Failovers are numbered from 1. `propagated` is the latest whose new leaders all brokers know. */
  readonly #failovers = { latest: 0, propagated: 0 };
  /** For each connection, the latest failover that needs no prompt, and the latest that needs no new bootstrap. */
  readonly #refreshed = new WeakMap<Connection, number>();
  readonly #bootstrapped = new WeakMap<Connection, number>();
  /** Times are monotonic ms. */
  #failedOverAtMs = -Infinity;
  #period = { endMs: -Infinity, prompts: 0 };
  readonly #counts = { Java: 0, librdkafka: 0, "franz-go": 0 };

  constructor(private readonly options: RefreshPromptsOptions) {}

  /** Call when an assignment has replaced a silent broker. Resolves when the prompts begin. */
  async brokerReplaced(assignmentVersion: number): Promise<void> {
    const { clock, heartbeats } = this.options;
    const failover = ++this.#failovers.latest;
    this.#failedOverAtMs = clock.monotonicMs();
    // A client may ask any broker for the metadata.
    await until(clock, () => heartbeats.haveApplied(assignmentVersion), PROPAGATION);
    this.#failovers.propagated = Math.max(this.#failovers.propagated, failover);
  }

  /** Returns the error for one partition of a Fetch response, or NONE. */
  forFetch(connection: Connection): ErrorCode {
    return this.#takePrompt(connection) ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.NONE;
  }

  /** Returns the error with which to refuse an idempotent batch, or NONE. */
  forProduce(connection: Connection): ErrorCode {
    const { library } = connection;
    if (library?.name === "Java") {
      // Java's producer waits for its requests to the silent broker whatever the metadata says, unless it bootstraps again.
      if (this.#mode !== "rebootstrap" || library.major < JAVA_REBOOTSTRAPS_SINCE) return ErrorCode.NONE;
      if (!this.#bootstrapped.has(connection)) this.#bootstrapped.set(connection, this.#failovers.latest);
    }
    if (!this.#takePrompt(connection)) return ErrorCode.NONE;
    // After this error, franz-go retries even if the application has limited its retries or its delivery time.
    return library?.name === "franz-go" ? ErrorCode.REQUEST_TIMED_OUT : ErrorCode.NOT_LEADER_OR_FOLLOWER;
  }

  /**
   * Returns the top-level error of a Metadata response: REBOOTSTRAP_REQUIRED (KIP-1102), or NONE. A new bootstrap closes
   * only the connections to brokers that the client still knows, so this must be its first metadata after the failover.
   */
  forMetadata(connection: Connection): ErrorCode {
    const { latest } = this.#failovers;
    const isOutdated = (this.#bootstrapped.get(connection) ?? latest) < latest;
    if (!isOutdated || this.#mode !== "rebootstrap" || this.#sinceFailoverMs >= REBOOTSTRAP_EXPIRY_MS) {
      return ErrorCode.NONE;
    }
    this.#bootstrapped.set(connection, latest);
    return ErrorCode.REBOOTSTRAP_REQUIRED;
  }

  *metrics(): Iterable<Metric> {
    yield metricsBy("library", Object.entries(this.#counts)).counter(
      "kaas_metadata_refresh_prompts_total",
      "Retriable errors that told clients to refresh their metadata, because a broker had gone silent.",
      ([, count]) => count,
    );
  }

  get #mode(): string {
    return this.options.config.get("failover.client.prompts");
  }

  get #sinceFailoverMs(): number {
    return this.options.clock.monotonicMs() - this.#failedOverAtMs;
  }

  #mayPrompt({ name, major, minor }: ClientLibrary): boolean {
    const oldest = PROMPTED[name];
    const gains = major > oldest.major || (major === oldest.major && minor >= oldest.minor);
    return gains && this.#mode !== "none" && this.#sinceFailoverMs < EXPIRY_MS;
  }

  /** Returns whether a connection is to be prompted now, and notes that it was. */
  #takePrompt(connection: Connection): boolean {
    const { library } = connection;
    if (!library) return false;
    const { latest, propagated } = this.#failovers;
    const refreshed = this.#refreshed.get(connection);
    if (refreshed === undefined) this.#refreshed.set(connection, latest);
    if (refreshed === undefined || refreshed >= propagated || !this.#mayPrompt(library)) return false;
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs >= this.#period.endMs) this.#period = { endMs: nowMs + PACE.periodMs, prompts: 0 };
    if (this.#period.prompts === PACE.prompts) return false;
    this.#period.prompts++;
    this.#refreshed.set(connection, propagated);
    this.#counts[library.name]++;
    return true;
  }
}
