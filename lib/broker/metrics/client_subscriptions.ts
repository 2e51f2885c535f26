/** Subscriptions to the metrics of clients (KIP-714): their settings, and which clients they select. Pure. */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../../base/errors.ts";
import { type Alteration, applyAlteration, type ConfigOverrides } from "../../config/alteration.ts";
import { int, list, named, type Setting } from "../../config/setting.ts";
import { SubscriptionRegex } from "../../coordinator/groups/regex/subscription_regex.ts";

const DEFAULT_INTERVAL_MS = 300_000;
const MIN_INTERVAL_MS = 100;
const MAX_INTERVAL_MS = 3_600_000;

/** The settings of a subscription. */
export const subscriptionSettings: Readonly<Record<string, Setting>> = named({
  "interval.ms": int(DEFAULT_INTERVAL_MS, null, "Time between two metric pushes of a client, from 100 ms to one hour."),
  "match": list([], null, "SELECTOR=REGEX pairs that a client must all match. Empty selects all clients."),
  "metrics": list([], null, "Prefixes of the names of the wanted metrics, or * for all."),
});

const SELECTORS = [
  "client_instance_id",
  "client_id",
  "client_software_name",
  "client_software_version",
  "client_source_address",
  "client_source_port",
] as const;

/** What a subscription can select a client by. */
export type ClientSelectors = Readonly<Record<(typeof SELECTORS)[number], string>>;

/** What a client is asked to push. */
export interface WantedMetrics {
  readonly prefixes: readonly string[];
  readonly intervalMs: number;
}

type Matcher = (client: ClientSelectors) => boolean;
const matchers = new WeakMap<ConfigOverrides, Matcher | Refusal>();

/** Returns a subscription's settings after the alteration, or a refusal with Kafka's error code. */
export function alterSubscription(
  own: ConfigOverrides,
  alteration: Alteration,
  invalidName: Refusal | null,
): ConfigOverrides | Refusal {
  const altered = applyAlteration(own, alteration, {
    invalidName,
    find: (name) =>
      Object.hasOwn(subscriptionSettings, name)
        ? subscriptionSettings[name]
        : refuse(ErrorCode.INVALID_REQUEST, `unknown setting ${name}, expected interval.ms, match or metrics`),
    // Kafka refuses APPEND and SUBTRACT here.
    listOf: () => null,
  });
  if (isRefusal(altered)) return altered;
  if (intervalOf(altered) < MIN_INTERVAL_MS || intervalOf(altered) > MAX_INTERVAL_MS) {
    return refuse(ErrorCode.INVALID_REQUEST, `interval.ms must be from ${MIN_INTERVAL_MS} to ${MAX_INTERVAL_MS}`);
  }
  const matcher = compile(altered);
  return typeof matcher === "function" ? altered : matcher;
}

/** Combines the subscriptions that select a client. As in Kafka, the interval is at most the default. */
export function mergeSubscriptions(client: ClientSelectors, subscriptions: Iterable<ConfigOverrides>): WantedMetrics {
  const selecting = [...subscriptions].filter((own) => {
    const matcher = matchers.get(own) ?? compile(own);
    matchers.set(own, matcher);
    return typeof matcher === "function" && matcher(client);
  });
  const prefixes = new Set(selecting.flatMap((own) => listOf(own, "metrics")));
  return {
    prefixes: prefixes.has("*") ? ["*"] : [...prefixes].sort(),
    intervalMs: selecting.reduce((least, own) => Math.min(least, intervalOf(own)), DEFAULT_INTERVAL_MS),
  };
}

function compile(own: ConfigOverrides): Matcher | Refusal {
  const expressions = new Map<keyof ClientSelectors, string>();
  for (const pair of listOf(own, "match")) {
    const [name, expression, ...rest] = pair.split("=").map((part) => part.trim());
    const selector = SELECTORS.find((one) => one === name);
    if (selector === undefined || !expression || rest.length > 0) {
      return refuse(ErrorCode.INVALID_CONFIG, `match: expected SELECTOR=REGEX with one of ${SELECTORS.join(", ")}`);
    }
    expressions.set(selector, expression);
  }
  const all: Matcher[] = [];
  for (const [selector, expression] of expressions) {
    const regex = SubscriptionRegex.compile(expression);
    if ("problem" in regex) return refuse(ErrorCode.INVALID_CONFIG, `match: ${selector}: ${regex.problem}`);
    all.push((client) => regex.matches(client[selector]));
  }
  return (client) => all.every((matches) => matches(client));
}

function listOf(own: ConfigOverrides, name: "match" | "metrics"): readonly string[] {
  const value = own.get(name);
  return Array.isArray(value) ? value : [];
}

function intervalOf(own: ConfigOverrides): number {
  return Number(own.get("interval.ms") ?? DEFAULT_INTERVAL_MS);
}
