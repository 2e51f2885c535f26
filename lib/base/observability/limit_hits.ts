/** Reports which client has reached which limit, in the log, the metrics and `kaas health`. */

import type { Clock } from "../clock.ts";
import type { LogFields, Logger } from "./logger.ts";
import { type Metric, metricBuilders } from "./metric.ts";

/** A hit counts as recent for this long, and its repetitions are not logged meanwhile. */
const RECENT_MS = 60_000;
/** Further recent clients of a setting count as {@link OTHERS}. */
const MAX_CLIENTS = 20;
const OTHERS = "others";

/** Reports that the limit which `setting` controls has delayed, refused or disconnected a client. */
export type ReportLimit = (setting: string, client: string, details?: LogFields) => void;

interface Hits {
  readonly setting: string;
  readonly client: string;
  count: number;
  /** In monotonic ms. */
  lastMs: number;
  loggedMs: number;
}

export class LimitHits {
  readonly #bySetting = new Map<string, Map<string, Hits>>();

  constructor(private readonly clock: Clock, private readonly logger: Logger) {}

  readonly report: ReportLimit = (setting, client, details) => {
    const hits = this.#hitsOf(setting, client);
    hits.count++;
    hits.lastMs = this.clock.monotonicMs();
    if (this.#isRecent(hits.loggedMs)) return;
    hits.loggedMs = hits.lastMs;
    this.logger.warn("a client has reached a limit", { setting, client, ...details });
  };

  /** Returns a line for each setting with recent hits. */
  problems(namesClients: boolean): string[] {
    return [...this.#bySetting].flatMap(([setting, byClient]) => {
      const clients = [...byClient.values()].filter(({ lastMs }) => this.#isRecent(lastMs)).map(({ client }) => client);
      return clients.length === 0 ? [] : `${setting} limits ${namesClients ? clients.join(", ") : "a client"}`;
    });
  }

  *metrics(): Iterable<Metric> {
    const all = [...this.#bySetting.values()].flatMap((byClient) => [...byClient.values()]);
    yield metricBuilders(all, ({ setting, client }) => ({ setting, client })).counter(
      "kaas_limit_hits_total",
      "Times that a limit delayed, refused or disconnected a user or address.",
      ({ count }) => count,
    );
  }

  #hitsOf(setting: string, client: string): Hits {
    const byClient = this.#bySetting.get(setting) ?? new Map<string, Hits>();
    this.#bySetting.set(setting, byClient);
    if (!byClient.has(client) && byClient.size >= MAX_CLIENTS) {
      const former = byClient.values().find(({ lastMs }) => !this.#isRecent(lastMs));
      if (former === undefined) client = OTHERS;
      else byClient.delete(former.client);
    }
    if (!byClient.has(client)) byClient.set(client, { setting, client, count: 0, lastMs: 0, loggedMs: -Infinity });
    return byClient.get(client)!;
  }

  #isRecent(ms: number): boolean {
    return this.clock.monotonicMs() - ms < RECENT_MS;
  }
}
