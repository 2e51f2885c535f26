/**
 * The settings of one group. `TYPE.NAME` overrides the broker setting `group.TYPE.NAME`, within the bounds
 * `group.TYPE.min.NAME` and `group.TYPE.max.NAME`, as far as the broker has such settings.
 * The settings can exist before the group does, and outlive the group. Pure.
 */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../base/errors.ts";
import { type Alteration, applyAlteration, type OwnValues } from "./alteration.ts";
import type { BrokerConfig } from "./broker_config.ts";
import {
  asLimit,
  between,
  named,
  NO_LIMIT_INT,
  type Setting,
  type SettingSpec,
  type SettingValue,
  type ValueOfSetting,
} from "./setting.ts";
import { type BrokerSettingName, brokerSettings, type BrokerSettingValue, isBrokerSettingName } from "./settings.ts";

/** Declares group settings that have the type, default and check of the broker settings that they override. */
function overriding<Name extends BrokerSettingName & `group.${string}`>(...names: Name[]) {
  const specs = names.map((
    name,
  ) => [name.slice("group.".length), { ...brokerSettings[name], doc: `Overrides ${name}.` }]);
  return Object.fromEntries(specs) as {
    [Key in Name as Key extends `group.${infer Own}` ? Own : never]: SettingSpec<BrokerSettingValue<Key>>;
  };
}

const types = ["consumer", "share"] as const;
const times = ["assignment.interval.ms", "heartbeat.interval.ms", "session.timeout.ms"] as const;

/** All group settings by name. */
export const groupSettings = named({
  ...overriding(...types.flatMap((type) => times.map((time) => `group.${type}.${time}` as const))),
});

/** Name of a group setting. */
export type GroupSettingName = keyof typeof groupSettings;

/** Returns the value in effect for a group with these overrides, clamped to the current bounds. */
export function groupSettingValue<Name extends GroupSettingName>(
  name: Name,
  own: OwnValues | undefined,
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
  for (const type of types) {
    const [session, heartbeat] = [`${type}.session.timeout.ms`, `${type}.heartbeat.interval.ms`] as const;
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
