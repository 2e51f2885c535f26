/**
 * The settings of one consumer group (KIP-848). Each overrides a broker setting, within bounds that the broker sets.
 * The settings can exist before the group does, and outlive the group. Pure.
 */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../base/errors.ts";
import { type Alteration, applyAlteration, type OwnValues } from "./alteration.ts";
import type { BrokerConfig } from "./broker_config.ts";
import { atLeast, between, int, named, type Setting } from "./setting.ts";

/** All group settings by name. */
export const groupSettings = named({
  "consumer.assignment.interval.ms": int(1000, atLeast(0), "Overrides group.consumer.assignment.interval.ms."),
  "consumer.heartbeat.interval.ms": int(5000, atLeast(1), "Overrides group.consumer.heartbeat.interval.ms."),
  "consumer.session.timeout.ms": int(45000, atLeast(1), "Overrides group.consumer.session.timeout.ms."),
});

/** Name of a group setting. */
export type GroupSettingName = keyof typeof groupSettings;

const limitsOf = <Name extends string>(name: Name) =>
  ({
    fallback: `group.consumer.${name}`,
    min: `group.consumer.min.${name}`,
    max: `group.consumer.max.${name}`,
  }) as const;

/** The broker settings that hold each group setting's default and bounds. */
const limits = {
  "consumer.assignment.interval.ms": limitsOf("assignment.interval.ms"),
  "consumer.heartbeat.interval.ms": limitsOf("heartbeat.interval.ms"),
  "consumer.session.timeout.ms": limitsOf("session.timeout.ms"),
};

/** Returns the value in effect for a group with these overrides, in ms, clamped to the current bounds. */
export function groupSettingValue(name: GroupSettingName, own: OwnValues | undefined, config: BrokerConfig): number {
  const { fallback, min, max } = limits[name];
  const value = own?.get(name) as number | undefined ?? config.get(fallback);
  return Math.max(config.get(min), Math.min(value, config.get(max)));
}

/** Returns a group's overrides after the alteration, or a refusal. */
export function alterGroup(
  config: BrokerConfig,
  own: OwnValues,
  alteration: Alteration,
  invalidName: Refusal | null = null,
): OwnValues | Refusal {
  const altered = applyAlteration(own, alteration, {
    invalidName,
    find: (name) => bounded(name, config),
    listOf: () => null,
  });
  if (isRefusal(altered)) return altered;
  const sessionMs = groupSettingValue("consumer.session.timeout.ms", altered, config);
  if (sessionMs > groupSettingValue("consumer.heartbeat.interval.ms", altered, config)) return altered;
  return refuse(ErrorCode.INVALID_CONFIG, "consumer.session.timeout.ms must be above consumer.heartbeat.interval.ms");
}

/** Returns the named setting, restricted to the broker's bounds. */
function bounded(name: string, config: BrokerConfig): Setting | Refusal {
  if (!Object.hasOwn(groupSettings, name)) {
    return refuse(
      ErrorCode.INVALID_CONFIG,
      `unknown group setting ${name}, expected one of ${Object.keys(groupSettings).join(", ")}`,
    );
  }
  const { min, max } = limits[name as GroupSettingName];
  return { ...groupSettings[name as GroupSettingName], check: between(config.get(min), config.get(max)) };
}
