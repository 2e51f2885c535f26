/**
 * The settings of one group. `TYPE.NAME` overrides the broker setting `group.TYPE.NAME`, within the bounds
 * `group.TYPE.min.NAME` and `group.TYPE.max.NAME`, as far as the broker has such settings.
 * The settings can exist before the group does, and outlive the group. Pure.
 */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../base/errors.ts";
import { type Alteration, applyAlteration, type ConfigOverrides } from "./alteration.ts";
import type { BrokerConfig } from "./broker_config.ts";
import {
  asLimit,
  atLeast,
  between,
  boolean,
  int,
  matching,
  named,
  NO_LIMIT_INT,
  oneOf,
  type Setting,
  type SettingSpec,
  type SettingValue,
  string,
  type ValueOfSetting,
} from "./setting.ts";
import { type BrokerSettingName, brokerSettings, type BrokerSettingValue, isBrokerSettingName } from "./settings.ts";

/** Declares group settings that have the type, default and check of the broker settings that they override. */
function overriding<Name extends BrokerSettingName & `group.${string}`>(...names: Name[]) {
  const specs = names.map((name) => {
    const { name: _, ...spec } = brokerSettings[name];
    return [name.slice("group.".length), { ...spec, doc: `Overrides ${name}.` }];
  });
  return Object.fromEntries(specs) as {
    [Key in Name as Key extends `group.${infer Own}` ? Own : never]: SettingSpec<BrokerSettingValue<Key>>;
  };
}

const types = ["consumer", "share", "streams"] as const;
const times = ["assignment.interval.ms", "heartbeat.interval.ms", "session.timeout.ms"] as const;

/** All group settings by name. */
export const groupSettings = named({
  ...overriding(
    "group.streams.acceptable.recovery.lag",
    "group.streams.initial.rebalance.delay.ms",
    "group.streams.num.standby.replicas",
    "group.streams.num.warmup.replicas",
    "group.streams.rack.aware.assignment.tags",
    "group.streams.task.offset.interval.ms",
  ),
  "streams.assignor.name": string("sticky", oneOf("sticky"), "The task assignor, out of group.streams.assignors."),
  ...overriding(...types.map((type) => `group.${type}.assignor.offload.enable` as const)),
  ...overriding(...types.flatMap((type) => times.map((time) => `group.${type}.${time}` as const))),
  ...overriding(
    "group.share.delivery.count.limit",
    "group.share.partition.max.record.locks",
    "group.share.record.lock.duration.ms",
  ),
  "share.auto.offset.reset": string("latest", {
    wanted: "earliest, latest, or by_duration: and a duration such as P1DT12H",
    accepts: (value) => value === "earliest" || value === "latest" || resetDurationMs(String(value)) !== null,
  }, "Where a share group starts in a partition that it has not read before."),
  "share.isolation.level": string(
    "read_uncommitted",
    oneOf("read_committed", "read_uncommitted"),
    "With read_committed, records of open and aborted transactions are not delivered.",
  ),
  "share.renew.acknowledge.enable": boolean(true, "Whether members may renew their locks."),
  "share.retry.backoff.ms": int(
    0,
    atLeast(0),
    "kaas only. The delay before a record's second delivery, which doubles with each further one.",
  ),
  "share.retry.backoff.max.ms": int(900000, atLeast(0), "kaas only. The longest delay between deliveries."),
  "errors.deadletterqueue.topic.name": string(
    "",
    matching(/^(?!__)/, "a name that does not begin with __"),
    "The dead-letter topic, for records that the share group rejects or that reach the delivery limit.",
  ),
  "errors.deadletterqueue.copy.record.enable": boolean(false, "Whether a dead letter has its record's key and value."),
});

/** Returns the ms of a reset strategy such as `by_duration:PT1H` (KIP-1106); null for any other text. */
export function resetDurationMs(strategy: string): number | null {
  return strategy.startsWith("by_duration:") ? isoDurationMs(strategy.slice("by_duration:".length)) : null;
}

/** Returns the ms of an ISO 8601 duration whose largest unit is days; null for any other text. */
export function isoDurationMs(text: string): number | null {
  const parts = /^\+?P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?$/i.exec(text);
  return parts &&
    Math.round([86_400, 3600, 60, 1].reduce((ms, seconds, at) => ms + 1000 * seconds * Number(parts[at + 1] ?? 0), 0));
}

/** Name of a group setting. */
export type GroupSettingName = keyof typeof groupSettings;

/** Returns the value in effect for a group with these overrides, clamped to the current bounds. */
export function groupSettingValue<Name extends GroupSettingName>(
  name: Name,
  own: ConfigOverrides | undefined,
  config: BrokerConfig,
) {
  const value = asLimit(own?.get(name) ?? brokerValue(`group.${name}`, config) ?? groupSettings[name].defaultValue);
  const { min = -Infinity, max = Infinity } = boundsOf(name, config);
  const clamped = typeof value === "number" ? Math.max(min, Math.min(value, max)) : value;
  return clamped as ValueOfSetting<typeof groupSettings[Name]>;
}

function brokerValue(name: string, config: BrokerConfig): SettingValue | undefined {
  return isBrokerSettingName(name) ? config.get(name) : undefined;
}

function boundsOf(name: string, config: BrokerConfig): { min: number | undefined; max: number | undefined } {
  const bound = (side: string) =>
    brokerValue(`group.${name.replace(/\.(num\.)?/, `.${side}.`)}`, config) as number | undefined;
  return { min: bound("min"), max: bound("max") };
}

/** Returns a group's overrides after the alteration, or a refusal. */
export function alterGroup(
  config: BrokerConfig,
  own: ConfigOverrides,
  alteration: Alteration,
  invalidName: Refusal | null = null,
): ConfigOverrides | Refusal {
  const altered = applyAlteration(own, alteration, {
    invalidName,
    find: (name) => bounded(name, config),
    listOf: () => null,
  });
  if (isRefusal(altered)) return altered;
  for (const type of types) {
    const session = `${type}.session.timeout.ms` as const;
    const heartbeat = `${type}.heartbeat.interval.ms` as const;
    if (groupSettingValue(session, altered, config) <= groupSettingValue(heartbeat, altered, config)) {
      return refuse(ErrorCode.INVALID_CONFIG, `${session} must be above ${heartbeat}`);
    }
  }
  return altered;
}

/** Returns the named setting, restricted to the broker's bounds. */
function bounded(name: string, config: BrokerConfig): Setting | Refusal {
  if (!Object.hasOwn(groupSettings, name)) {
    return refuse(
      ErrorCode.INVALID_CONFIG,
      `unknown group setting ${name}, expected one of ${Object.keys(groupSettings).join(", ")}`,
    );
  }
  const setting = groupSettings[name as GroupSettingName];
  const { min, max } = boundsOf(name, config);
  return (min ?? max) === undefined ? setting : { ...setting, check: between(min ?? 0, max ?? NO_LIMIT_INT) };
}
