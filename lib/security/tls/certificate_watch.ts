/**
 * Announces the end of the certificates that a process uses, in its log, health and metrics. Each store has one line
 * and one series, however many certificates it holds. The public CAs of the runtime are not watched.
 */

import { X509Certificate } from "node:crypto";
import { type Clock, repeat, type Timer } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import { CERTIFICATE_PREFIX, type CertificateProblem } from "../../base/observability/health.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { type Metric, metricBuilders } from "../../base/observability/metric.ts";
import type { OtlpSettings } from "../../base/observability/otlp/otlp_settings.ts";
import type { Disk } from "../../volume/disk/disk.ts";

const DAY_MS = 86_400_000;
/** How long before its end a certificate is named, unless a third of its life is shorter. */
export const WARNING_MS = 30 * DAY_MS;
const CHECK_MS = 10_000;
const VERBS = { served: "serves", presented: "presents", trusted: "trusts" };

/** Certificates that are in use together. */
export interface CertificateStore {
  /** Who uses them, such as `listener SSL`. */
  readonly source: string;
  /** A client's own certificates are `presented`. */
  readonly use: keyof typeof VERBS;
  /** Returns the certificates that are in use now. */
  pem(): string;
}

interface Lifetime {
  readonly subject: string;
  readonly warnsMs: number;
  readonly endsMs: number;
  readonly isFirst: boolean;
}

/** Logs from `start` to `stop`. */
export class CertificateWatch implements Component {
  /** Each store, with the text that was parsed last. */
  readonly #stores: (CertificateStore & { parsed?: { pem: string; lifetimes: Lifetime[] } })[];
  /** When each present problem was last logged. */
  #loggedMs = new Map<string, number>();
  #timer: Timer | null = null;

  constructor(private readonly clock: Clock, private readonly logger: Logger, stores: readonly CertificateStore[]) {
    this.#stores = stores.map((store) => ({ ...store }));
  }

  start(): void {
    this.#log();
    if (this.#stores.length > 0) this.#timer = repeat(this.clock, CHECK_MS, () => this.#log());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Names the first certificate to end of each store that needs attention. */
  problems(): CertificateProblem[] {
    const nowMs = this.clock.wallMs();
    return this.#states().flatMap(({ source, use, due }) => {
      if (due.length === 0) return [];
      const [{ subject, endsMs }] = due;
      const hasExpired = endsMs < nowMs;
      const end = `${hasExpired ? "expired" : "expires"} at ${new Date(endsMs).toISOString().replace(".000", "")}`;
      const more = due.length > 1 ? `; ${due.length - 1} more of that store will need renewal too` : "";
      return [{
        text: `${CERTIFICATE_PREFIX}${subject}, which ${source} ${VERBS[use]}, ${end}${more}`,
        isFailure: hasExpired && use !== "trusted",
        // Clients may find a path around an expired issuer, but not around the listener's own certificate.
        isOutage: use === "served" && due.some((one) => one.isFirst && one.endsMs < nowMs),
      }];
    });
  }

  *metrics(): Iterable<Metric> {
    const states = this.#states().filter(({ lifetimes }) => lifetimes.length > 0);
    if (states.length === 0) return;
    const { gauge } = metricBuilders(states, ({ source, use }) => ({ source, use }));
    yield gauge(
      "kaas_certificate_expiry_timestamp_seconds",
      "Time at which the first certificate of a key store or trust store expires.",
      ({ lifetimes }) => lifetimes[0].endsMs / 1000,
    );
    yield gauge(
      "kaas_certificates_expiring",
      "Certificates that have expired, or have less than 30 days and less than a third of their life left.",
      ({ due }) => due.length,
    );
  }

  #states() {
    const nowMs = this.clock.wallMs();
    return this.#stores.map((store) => {
      const pem = store.pem();
      if (store.parsed?.pem !== pem) store.parsed = { pem, lifetimes: lifetimesIn(pem) };
      const { source, use, parsed: { lifetimes } } = store;
      return { source, use, lifetimes, due: lifetimes.filter(({ warnsMs }) => warnsMs <= nowMs) };
    });
  }

  /** Logs each problem when it arises, and then once a day. */
  #log(): void {
    const nowMs = this.clock.monotonicMs();
    const before = this.#loggedMs;
    this.#loggedMs = new Map();
    for (const { text: problem, isFailure } of this.problems()) {
      const lastMs = before.get(problem) ?? -Infinity;
      const isDue = nowMs - lastMs >= DAY_MS;
      if (isDue) this.logger[isFailure ? "error" : "warn"]("a certificate needs renewal", { problem });
      this.#loggedMs.set(problem, isDue ? nowMs : lastMs);
    }
  }
}

/**
 * Returns the stores of a process's HTTP clients: those for OTLP, and the runtime's `DENO_CERT`. The clients read their
 * files only once, and so does this. They also report a file that cannot be read.
 */
export async function httpClientStores(
  disk: Pick<Disk, "readFile">,
  variables: Readonly<Record<string, string>> = {},
  otlp?: OtlpSettings | null,
): Promise<CertificateStore[]> {
  const read = async (path: string) => {
    const { decodePem } = await import("../../base/text_decoding.ts");
    return await disk.readFile(path).then(decodePem, () => "");
  };
  const targets = [otlp?.metrics, otlp?.traces];
  const files = [
    { source: "DENO_CERT", use: "trusted", paths: [variables.DENO_CERT] },
    { source: "the OTLP export", use: "trusted", paths: targets.map((target) => target?.tls.ca) },
    { source: "the OTLP export", use: "presented", paths: targets.map((target) => target?.tls.certificate) },
  ] as const;
  const stores: CertificateStore[] = [];
  for (const { source, use, paths } of files) {
    const pem = (await Promise.all(paths.map((path) => path ? read(path) : ""))).join("");
    if (pem !== "") stores.push({ source, use, pem: () => pem });
  }
  return stores;
}

/** Returns the certificates in PEM text, the first to end first. Skips what cannot be parsed, which nobody can use. */
function lifetimesIn(pem: string): Lifetime[] {
  const blocks = new Set(pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g));
  return [...blocks].flatMap((block, at) => {
    try {
      const { subject, validFrom, validTo } = new X509Certificate(block);
      const endsMs = Date.parse(validTo);
      const warnsMs = endsMs - Math.min(WARNING_MS, (endsMs - Date.parse(validFrom)) / 3);
      return [{ subject: subject?.replaceAll("\n", ",") || "without a subject", warnsMs, endsMs, isFirst: at === 0 }];
    } catch {
      return [];
    }
  }).sort((a, b) => a.endsMs - b.endsMs);
}
