/**
 * Enforces client quotas as Apache Kafka has since 2.0 (KIP-219): a client that exceeds its quota gets an immediate
 * response with `throttle_time_ms`, and its connection is muted for that long. Each broker measures rates separately.
 *
 * Clients that share a quota share a token bucket. For byte rate and request quotas, the burst is `quota.window.num` −
 * 1 windows (at least one) of `quota.window.size.seconds`. Topic mutations have their own window settings (KIP-599).
 */

import { clientOf } from "../../base/client.ts";
import type { Clock } from "../../base/clock.ts";
import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import type { ReportLimit } from "../../base/observability/limit_hits.ts";
import type { Principal } from "../../base/principal.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { AppliedQuota, QuotaKind, QuotaTable } from "./quota_table.ts";
import { type BucketLimits, TokenBucket, waitMs } from "./token_bucket.ts";

/** Minimum number of buckets that triggers a sweep of the full buckets. */
const SWEEP_FROM = 1000;

/** The client that a quota applies to. */
export interface QuotaSubject {
  readonly principal: Principal;
  readonly clientId: string | null;
  readonly clientHost?: string;
}

export interface ClientQuotasOptions {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly reportLimit?: ReportLimit;
  /** Returns the current quotas. */
  readonly table: () => QuotaTable;
  /** Returns a bucket that the broker's other workers use too. */
  readonly sharedBucket?: (key: string) => TokenBucket;
}

/** Tracks the topic mutations of one request. */
export interface MutationQuota {
  /** Charges for partitions about to be created or deleted. Returns a refusal if throttled, otherwise null. */
  take(partitions: number): Refusal | null;
  /** The client's throttle time. */
  readonly throttleMs: number;
}

/** For mutations that do not come from a client. */
export const unlimited: MutationQuota = { take: () => null, throttleMs: 0 };

/** Measures client usage and computes throttle times. */
export class ClientQuotas {
  readonly #options: ClientQuotasOptions;
  readonly #buckets = new Map<string, { readonly bucket: TokenBucket; limits: BucketLimits }>();
  #sweepAt = SWEEP_FROM;

  constructor(options: ClientQuotasOptions) {
    this.#options = options;
  }

  /** The number of rates being tracked. */
  get bucketCount(): number {
    return this.#buckets.size;
  }

  /** Returns whether any quota of this kind is set. If not, usage need not be recorded. */
  has(kind: QuotaKind): boolean {
    return this.#options.table().has(kind);
  }

  /** Records fetched bytes that cannot be held back, because their records are locked. Returns the throttle time in ms. */
  delivered(subject: QuotaSubject, bytes: number): number {
    return this.#take("consumer_byte_rate", subject, bytes);
  }

  /** Records produced bytes. Returns the throttle time in ms. */
  produced(subject: QuotaSubject, bytes: number): number {
    return this.#take("producer_byte_rate", subject, bytes);
  }

  /**
   * Records request processing time; 10 ms is 1% of a second. Returns the throttle time in ms, capped at one quota
   * window.
   */
  spent(subject: QuotaSubject, ms: number): number {
    const throttleMs = this.#take("request_percentage", subject, ms / 10);
    return Math.min(throttleMs, this.#options.config.get("quota.window.size.seconds") * 1000);
  }

  /** Returns the maximum record bytes that the quota allows in one response. */
  maxFetchBytes(subject: QuotaSubject): number {
    const quota = this.#find("consumer_byte_rate", subject);
    return quota === null ? Infinity : Math.max(1, Math.floor(quota.rate * this.#burstSeconds("consumer_byte_rate")));
  }

  /**
   * Charges for a fetch response and returns 0 if it may be sent now. Otherwise charges nothing and returns the wait in
   * ms. A response larger than the burst size waits for a full bucket.
   */
  fetching(subject: QuotaSubject, bytes: number): number {
    const quota = this.#find("consumer_byte_rate", subject);
    if (quota === null || bytes === 0) return 0;
    const { bucket, limits } = this.#bucketOf("consumer_byte_rate", quota);
    const nowMs = this.#options.clock.monotonicMs();
    const wanted = Math.min(bytes, limits.rate * limits.burstSeconds);
    const missing = wanted - bucket.level(limits, nowMs);
    if (missing > 0) return this.#reported("consumer_byte_rate", subject, Math.max(1, waitMs(missing, limits.rate)));
    bucket.take(bytes, limits, nowMs);
    return 0;
  }

  /**
   * Returns the mutation quota for one request (KIP-599). In `strict` mode, for clients that support
   * THROTTLING_QUOTA_EXCEEDED, mutations are refused while the bucket is in debt. Other clients are served, then
   * throttled.
   */
  mutations(subject: QuotaSubject, mode: "strict" | "permissive"): MutationQuota {
    let throttleMs = 0;
    const take = (partitions: number) => {
      const quota = this.#find("controller_mutation_rate", subject);
      if (quota === null) return null;
      const { bucket, limits } = this.#bucketOf("controller_mutation_rate", quota);
      const nowMs = this.#options.clock.monotonicMs();
      if (mode === "permissive") {
        throttleMs = Math.max(throttleMs, this.#take("controller_mutation_rate", subject, partitions));
        return null;
      }
      const debtMs = this.#reported("controller_mutation_rate", subject, bucket.debtMs(limits, nowMs));
      if (debtMs === 0) {
        bucket.take(partitions, limits, nowMs);
        return null;
      }
      throttleMs = Math.max(throttleMs, debtMs);
      return refuse(ErrorCode.THROTTLING_QUOTA_EXCEEDED, `controller_mutation_rate is exceeded for ${debtMs} ms`);
    };
    return {
      take,
      get throttleMs() {
        return throttleMs;
      },
    };
  }

  /** Charges an address for a new connection. Returns the exceeded rate, or null if the address may connect. */
  connecting(ip: string): number | null {
    const quota = this.#options.table().findForAddress(ip);
    if (quota === null) return null;
    const { bucket, limits } = this.#bucketOf("connection_creation_rate", quota);
    const nowMs = this.#options.clock.monotonicMs();
    if (bucket.level(limits, nowMs) < 1) return quota.rate;
    bucket.take(1, limits, nowMs);
    return null;
  }

  /** Charges `max.connection.creation.rate` for a connection. Returns the ms to wait before accepting the next. */
  accepted(): number {
    // At a rate of 0, an administrator could never connect to raise it.
    const rate = Math.max(1, this.#options.config.get("max.connection.creation.rate"));
    const { bucket, limits } = this.#bucketOf("connection_creation_rate", { rate, scope: "broker" });
    return bucket.take(1, limits, this.#options.clock.monotonicMs());
  }

  #take(kind: QuotaKind, subject: QuotaSubject, count: number): number {
    const quota = this.#find(kind, subject);
    if (quota === null) return 0;
    const { bucket, limits } = this.#bucketOf(kind, quota);
    return this.#reported(kind, subject, bucket.take(count, limits, this.#options.clock.monotonicMs()));
  }

  /** Returns `throttleMs`, and reports a client that is throttled. */
  #reported(
    kind: QuotaKind,
    { principal, clientId, clientHost = principal.id }: QuotaSubject,
    throttleMs: number,
  ): number {
    if (throttleMs > 0) {
      this.#options.reportLimit?.(kind, clientOf({ principal, clientHost }), { clientId, throttleMs });
    }
    return throttleMs;
  }

  #find(kind: QuotaKind, { principal, clientId }: QuotaSubject): AppliedQuota | null {
    return principal.isBroker ? null : this.#options.table().find(kind, principal.name, clientId ?? "");
  }

  #bucketOf(kind: QuotaKind, { rate, scope }: AppliedQuota): { bucket: TokenBucket; limits: BucketLimits } {
    const key = `${kind}\0${scope}`;
    const limits = { rate, burstSeconds: this.#burstSeconds(kind) };
    if (this.#options.sharedBucket) return { bucket: this.#options.sharedBucket(key), limits };
    let held = this.#buckets.get(key);
    if (held === undefined) {
      this.#sweep();
      this.#buckets.set(key, held = { bucket: new TokenBucket(this.#options.clock.monotonicMs()), limits });
    }
    held.limits = limits;
    return held;
  }

  #burstSeconds(kind: QuotaKind): number {
    const { config } = this.#options;
    return kind === "controller_mutation_rate"
      ? config.get("controller.quota.window.num") * config.get("controller.quota.window.size.seconds")
      : Math.max(1, config.get("quota.window.num") - 1) * config.get("quota.window.size.seconds");
  }

  /** Drops full buckets, which equal new ones. Clients choose their ids, so the map could otherwise grow forever. */
  #sweep(): void {
    if (this.#buckets.size < this.#sweepAt) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (const [key, { bucket, limits }] of this.#buckets) if (bucket.isFull(limits, nowMs)) this.#buckets.delete(key);
    this.#sweepAt = Math.max(SWEEP_FROM, 2 * this.#buckets.size);
  }
}
