/**
 * Names of the form `listener.name.<scope>.<setting>`. Only this module splits them, so that the start, AlterConfigs
 * and the imports agree on what kaas does with each. A scope may contain dots, since variables spell `SASL_SSL` that
 * way.
 */

import { listenerSettings } from "./authentication_settings.ts";
import type { Setting } from "./setting.ts";
import { brokerSetting, editDistance, MAX_TYPING_ERRORS } from "./settings.ts";
import { changesNothing, isProtective } from "./unused_settings.ts";

const PREFIX = "listener.name.";
/** No setting has more words. The bound keeps the work small for a client's long name. */
const MAX_WORDS = 12;
/** The beginnings of the settings with which Kafka protects one listener. */
const GUARDS_LISTENER = /^(ssl|sasl|security|principal)\./;
const SPELLING_MATTERS = [...Object.keys(listenerSettings), "max.connections", "max.connection.creation.rate"];

/** A setting that kaas reads for one listener. */
export interface ScopedSetting {
  /** See {@link scopeOf}. */
  readonly scope: string;
  readonly setting: Setting;
}

/** What kaas does with a name. A name is refused if its user would rely on an effect that it does not have. */
export type ScopedTreatment =
  | { readonly kind: "served" }
  | { readonly kind: "without effect" | "refused"; readonly reason: string };

/** Returns `<listener>` or `<listener>.<mechanism>`, spelled so that names from the environment compare equal. */
export function scopeOf(...parts: string[]): string {
  return parts.join(".").toLowerCase().replaceAll(/[-_]/g, ".");
}

/** Returns whether a name has the prefix of one of these listeners. */
export function isForListener(name: string, listeners: readonly string[]): boolean {
  return listeners.some((listener) => scopeOf(name).startsWith(PREFIX + scopeOf(listener, "")));
}

/** Splits a name that is served. Returns undefined for any other name. */
export function scopedSetting(name: string): ScopedSetting | undefined {
  const plain = endingsOf(name).find((one) => Object.hasOwn(listenerSettings, one));
  if (plain === undefined) return undefined;
  return { scope: scopeOf(name.slice(PREFIX.length, -plain.length - 1)), setting: brokerSetting(plain)! };
}

/** Returns a served name as Kafka spells it, with the `_` and `-` that its scope has in `scopes`. */
export function spelledAsInKafka({ scope, setting }: ScopedSetting, scopes: readonly string[]): string {
  return `${PREFIX}${scopes.find((one) => scopeOf(one) === scope)?.toLowerCase() ?? scope}.${setting.name}`;
}

/** Returns undefined for a name without the prefix. @param value null if it is not known */
export function scopedTreatment(name: string, value: string | null = null): ScopedTreatment | undefined {
  if (!name.startsWith(PREFIX)) return undefined;
  if (scopedSetting(name)) return { kind: "served" };
  const endings = endingsOf(name);
  const setting = endings.map(brokerSetting).find((one) => one !== undefined);
  if (setting?.effect === "accepted") {
    return { kind: "without effect", reason: setting.doc.replace(/^No effect: |\.$/g, "") };
  }
  const risk = setting
    ? `kaas cannot apply ${setting.name} to one listener`
    : riskOfUnknown([name.slice(PREFIX.length), ...endings]);
  return risk === null || endings.some((one) => changesNothing(one, value))
    ? { kind: "without effect", reason: "unknown setting" }
    : { kind: "refused", reason: risk };
}

/** Returns what may be the setting in a name, longest first. At least one word remains for the scope. */
function endingsOf(name: string): string[] {
  if (!name.startsWith(PREFIX)) return [];
  const words = name.slice(PREFIX.length).split(".").slice(1).slice(-MAX_WORDS);
  return words.map((_, at) => words.slice(at).join("."));
}

/** Returns why a setting that kaas does not know must not be ignored, or null. */
function riskOfUnknown(endings: readonly string[]): string | null {
  const isNear = (a: string, b: string) =>
    Math.abs(a.length - b.length) <= MAX_TYPING_ERRORS && editDistance(a, b) <= MAX_TYPING_ERRORS;
  const meant = SPELLING_MATTERS.find((known) => endings.some((one) => isNear(one, known)));
  if (meant !== undefined) return `unknown setting, did you mean ${meant}?`;
  const guards = endings.some((one) => GUARDS_LISTENER.test(one) || isProtective(one));
  return guards ? "kaas has no such protection or limit for a listener" : null;
}
