/**
 * The static settings that decide the fate of records. Partitions move between brokers, so these settings belong to the
 * cluster: the volume records them, and a broker that is not given one inherits it, unless it would keep as much
 * without. So a forgotten flag deletes nothing, and a trial's short retention ends with its flag. Pure.
 *
 * Where brokers differ, the value that keeps the most holds for all. A longer retention therefore takes effect as soon
 * as one broker starts with it, and a shorter one when every running broker has.
 */

import { NO_BACKUPS } from "./backup_settings.ts";
import { BrokerConfig } from "./broker_config.ts";
import { formatSetting, parseSetting, type SettingValue } from "./setting.ts";
import { type BrokerSettingName, brokerSettings } from "./settings.ts";
import { brokerDefault } from "./topic_config.ts";
import { brokerSynonyms } from "./topic_settings.ts";

/** Values in wire format, by name. A retention time is always under `log.retention.ms`. */
export type ClusterSettings = Readonly<Record<string, string>>;

type Values = ReadonlyMap<BrokerSettingName, SettingValue>;

/** Returns the one of two values that keeps more records. */
type Safer = (one: SettingValue, other: SettingValue) => SettingValue;

const larger: Safer = (one, other) => {
  const rank = (value: SettingValue) => Number(value) < 0 ? Infinity : Number(value);
  return rank(other) > rank(one) ? other : one;
};
const off: Safer = (one, other) => one && other;
const common: Safer = (one, other) => (one as string[]).filter((policy) => (other as string[]).includes(policy));

/** Null if no value is safer than another. Each broker then uses its own, and the volume records the latest. */
const RULES = new Map<BrokerSettingName, Safer | null>([
  ["log.retention.ms", larger],
  ["log.retention.bytes", larger],
  ["log.cleanup.policy", common],
  ["log.cleaner.enable", off],
  ["log.cleaner.delete.retention.ms", larger],
  ["log.cleaner.min.compaction.lag.ms", larger],
  ["log.message.timestamp.type", null],
  ["offsets.retention.minutes", larger],
  ["delete.topic.enable", off],
  ["delete.topic.retention.ms", larger],
  ["snapshot.interval.ms", null],
  ["snapshot.retention.count", larger],
  ["snapshot.topics", null],
  ["backup.url", null],
  ["backup.interval.ms", null],
  ["backup.max.lag.ms", null],
  ["backup.retention.ms", larger],
  ["backup.increment.retention.ms", larger],
]);

/**
 * Returns the recorded settings that a broker inherits, of those that it is not given under any of their names.
 * @param restored the values that take the place of the defaults in a cluster that was restored from a backup
 */
export function missingSettings(
  recorded: ClusterSettings,
  isGiven: (name: string) => boolean,
  restored: readonly (readonly [name: string, text: string])[],
): [name: string, text: string][] {
  const names = new Set(RULES.keys().flatMap(namesOf));
  const defaults = BrokerConfig.of(Object.fromEntries(restored.filter(([name]) => names.has(name))));
  return [...valuesOf(recorded)]
    .filter(([name, value]) => !namesOf(name).some(isGiven) && !keepsAsMuch(name, staticValue(name, defaults), value))
    .map(([name]) => [name, recorded[name]]);
}

/** Returns whether `value` keeps all that `other` does. False for a setting whose values have no order. */
function keepsAsMuch(name: BrokerSettingName, value: SettingValue, other: SettingValue): boolean {
  const safer = RULES.get(name);
  return Boolean(safer && textOf(name, safer(value, other)) === textOf(name, value));
}

/** Returns the settings that a broker was started with, whether they were given or inherited. */
export function startedWith(config: BrokerConfig): ClusterSettings {
  const given: Readonly<Record<string, unknown>> = config.given();
  const names = [...RULES.keys()].filter((name) => namesOf(name).some((one) => given[one] !== undefined));
  const own = config.with({});
  return Object.fromEntries(names.map((name) => [name, textOf(name, staticValue(name, own)) ?? String(given[name])]));
}

/**
 * Returns what the volume is to record when a broker starts.
 * @param others what the other running brokers were started with
 */
export function agreedSettings(
  recorded: ClusterSettings,
  config: BrokerConfig,
  others: readonly ClusterSettings[],
): ClusterSettings {
  const own = startedWith(config);
  const theirs = others.map(valuesOf);
  const agreed = { ...recorded, ...own };
  for (const [name, value] of valuesOf(recorded)) {
    const usual = staticValue(name, BrokerConfig.of());
    if (!(name in own) && keepsAsMuch(name, usual, value)) agreed[name] = textOf(name, usual)!;
  }
  for (const [name, value] of valuesOf(own)) {
    const safer = RULES.get(name);
    if (!safer) continue;
    const usual = staticValue(name, BrokerConfig.of());
    agreed[name] = textOf(name, theirs.map((values) => values.get(name) ?? usual).reduce(safer, value))!;
  }
  // A process cannot start or end its backups while it runs, so this holds only for those that start later.
  if (own["backup.url"] === NO_BACKUPS) agreed["backup.url"] = others.find(hasBackups)?.["backup.url"] ?? NO_BACKUPS;
  return agreed;
}

/** Returns the recorded settings whose new value keeps fewer records. */
export function loweredSettings(
  recorded: ClusterSettings,
  agreed: ClusterSettings,
): { setting: string; from: string; to: string }[] {
  const values = valuesOf(agreed);
  const isLowered = ([name, former]: [BrokerSettingName, SettingValue]) => {
    if (name === "backup.url") return hasBackups(recorded) && !hasBackups(agreed);
    const value = values.get(name);
    return RULES.get(name) && value !== undefined && !keepsAsMuch(name, value, former);
  };
  return [...valuesOf(recorded)].filter(isLowered)
    .map(([setting]) => ({ setting, from: recorded[setting], to: agreed[setting] }));
}

/**
 * Returns a message for each broker that stalls the backup, which needs all of them.
 * @param running what the running brokers were started with, by ID
 */
export function backupDisagreements(running: ReadonlyMap<number, ClusterSettings>): Map<number, string> {
  const [other] = [...running].find(([, settings]) => hasBackups(settings)) ?? [];
  const lacking = other === undefined ? [] : [...running].filter(([, settings]) => !hasBackups(settings));
  return new Map(lacking.map(([id, settings]) => [
    id,
    `backup.url is ${settings["backup.url"] ?? "not set"} on broker ${id}, but broker ${other} has one, so backups ` +
    "stall; start every broker with the same value",
  ]));
}

function hasBackups(settings: ClusterSettings): boolean {
  return (settings["backup.url"] ?? NO_BACKUPS) !== NO_BACKUPS;
}

/**
 * Returns the values that replace a broker's static ones.
 * @param overrides the dynamic settings of single brokers, whose partitions may move to this one
 */
export function overrulingValues(
  config: BrokerConfig,
  recorded: ClusterSettings,
  overrides: readonly Values[],
): Values {
  const own = config.with({});
  const stored = valuesOf(recorded);
  const overruling = new Map<BrokerSettingName, SettingValue>();
  for (const [name, safer] of RULES) {
    if (!safer) continue;
    const started = staticValue(name, own);
    const dynamic = overrides.filter((values) => values.has(name)).map((values) => values.get(name)!);
    // The record may be out of date while this broker starts, so it never lowers the broker's own value.
    const value = [stored.get(name) ?? started, ...dynamic].reduce(safer, started);
    if (textOf(name, value) !== textOf(name, started)) overruling.set(name, value);
  }
  return overruling;
}

/** Returns the values that are in force on a broker, other than its own. */
export function overruledTexts(config: BrokerConfig): ClusterSettings {
  return Object.fromEntries(Array.from(config.altered("cluster"), ([name, value]) => [name, textOf(name, value)!]));
}

/** Returns a message for each setting that a broker was started with, and that the cluster overrules. */
export function overruledSettings(config: BrokerConfig): string[] {
  const own = startedWith(config);
  const isDynamic = (name: string) => config.layersOf(name as BrokerSettingName)[0].layer !== "static";
  return Object.entries(overruledTexts(config)).filter(([name]) => name in own && !isDynamic(name)).map((
    [name, text],
  ) =>
    `${name} is ${text || "empty"}, and not ${own[name]}, because another broker's value keeps more; start every ` +
    `broker with the same value, and run "kaas forget" for one that is gone`
  );
}

/** Leaves out the settings and values that only a later version knows. */
function valuesOf(settings: ClusterSettings): Values {
  const values = new Map<BrokerSettingName, SettingValue>();
  for (const name of RULES.keys().filter((name) => name in settings)) {
    const parsed = parseSetting<SettingValue>(brokerSettings[name], settings[name]);
    if (parsed.ok) values.set(name, parsed.value);
  }
  return values;
}

function namesOf(name: BrokerSettingName): string[] {
  return name === "log.retention.ms" ? brokerSynonyms["retention.ms"]!.map((synonym) => synonym.name) : [name];
}

function staticValue(name: BrokerSettingName, own: BrokerConfig): SettingValue {
  return name === "log.retention.ms" ? brokerDefault("retention.ms", own) : own.exact(name);
}

function textOf(name: BrokerSettingName, value: SettingValue): string | null {
  return formatSetting(brokerSettings[name], value);
}
