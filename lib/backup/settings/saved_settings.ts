/**
 * The static settings in a backup, and the rule that a restored cluster is as safe as the lost one. Pure.
 *
 * - A restored broker *inherits* each setting that it is not given. Only the {@link LOCAL} settings are exempt, so a
 *   new setting needs no code here.
 * - Of a secret, only the name is saved. The broker must be given that setting again.
 * - No listener may be more open than before.
 *
 * The settings are those of the broker that makes the backup. Partitions move between brokers, so the lost cluster was
 * no safer than any one of them.
 */

import * as z from "zod";
import { shellWord } from "../../base/advice.ts";
import { formatAddress, isLoopback, isWildcard } from "../../base/ip_address.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { listenerPattern } from "../../config/broker_settings.ts";
import { overruledTexts } from "../../config/cluster_settings.ts";
import { scopedSetting, scopeOf } from "../../config/listener_scope.ts";
import { listenerSecurities } from "../../config/listener_security.ts";
import type { Setting } from "../../config/setting.ts";
import { brokerSetting } from "../../config/settings.ts";
import { brokerSynonyms } from "../../config/topic_settings.ts";

export const WAIVER_SETTING = "restore.waived.settings";

/** Settings that belong to one process, such as its ID, addresses and folders. They are never inherited. */
const LOCAL: ReadonlySet<string> = new Set([
  "advertised.listeners",
  "broker.id",
  "broker.rack",
  "broker.rejoin.delay.ms",
  "cluster.create.enable",
  "cluster.id",
  "controller.quorum.bootstrap.servers",
  "controller.quorum.voters",
  "cordoned.log.dirs",
  "health.listen",
  "health.ssl.port",
  "listener.security.protocol.map",
  "listeners",
  "log.dir",
  "log.dirs",
  "log.format",
  "log.level",
  "memory.limit.bytes",
  "node.id",
  "num.workers",
  "process.roles",
  "worker.port.step",
  WAIVER_SETTING,
]);

const listenerSchema = z.object({
  name: z.string(),
  host: z.string(),
  port: z.int(),
  protocol: z.string(),
  needsCertificate: z.boolean(),
});
type Listener = z.infer<typeof listenerSchema>;

export const savedSettingsSchema = z.object({
  /** The value of each setting as text, by name. Includes the console's settings. */
  values: z.record(z.string(), z.string()),
  /** The names of the settings whose values were withheld. */
  secrets: z.array(z.string()),
  /**
   * The names of the settings that were given in several places, such as a flag and a configuration file. A restored
   * broker with only the file would get the file's value, so {@link startFlags} repeats them.
   */
  overriding: z.array(z.string()),
  listeners: z.array(listenerSchema),
  /** Whether the broker ran with `--secure`. */
  isSecure: z.boolean(),
  /** The broker's ID, if it had dynamic settings of its own. */
  nodeId: z.int().optional(),
});
export type SavedSettings = z.infer<typeof savedSettingsSchema>;

/** Static settings in wire format, by name. */
export type GivenTexts = ReadonlyMap<string, string>;

/** Where a broker's settings came from. The command-line code supplies this, since `BrokerConfig` does not keep it. */
interface Origin {
  /** Default: the static settings of the configuration. */
  readonly given?: GivenTexts;
  /** The settings whose values came from a configuration provider. */
  readonly provided?: ReadonlySet<string>;
  readonly overriding?: readonly string[];
  readonly isSecure?: boolean;
}

/** Returns what a backup keeps of a broker's static settings. */
export function settingsToSave(config: BrokerConfig, origin: Origin = {}): SavedSettings {
  const { given = givenTexts(config), provided = new Set(), overriding = [], isSecure = false } = origin;
  const saved: SavedSettings = { values: {}, secrets: [], overriding: [], listeners: listenersOf(config), isSecure };
  for (const [name, text] of [...given].sort()) {
    if (!isSaved(name, text)) continue;
    if (mayBeSecret(name, text, provided.has(name))) saved.secrets.push(name);
    else saved.values[name] = text;
  }
  saved.overriding = Object.keys(saved.values).filter((name) => overriding.includes(name));
  return saved;
}

/**
 * Adds what is in force beside the broker's static settings: the cluster's values that overrule them, and the dynamic
 * settings of this one broker, which a restored broker with another ID would not read.
 */
export function withSettingsInForce(saved: SavedSettings, config: BrokerConfig, nodeId: number): SavedSettings {
  const own = Array.from(config.altered("dynamic-broker").keys(), (name) => [name, config.text(name) ?? ""])
    .filter(([name, text]) => isSaved(name, text));
  const values = { ...saved.values, ...overruledTexts(config), ...Object.fromEntries(own) };
  return { ...saved, values, ...own.length > 0 && { nodeId } };
}

/** Returns the saved settings to inherit: those the operator has neither set nor listed in {@link WAIVER_SETTING}. */
export function inheritedValues({ values }: SavedSettings, given: GivenTexts): [name: string, text: string][] {
  // A changed synonym overrides a saved setting: a new log.retention.hours replaces the saved log.retention.ms. An
  // unchanged log.retention.hours does not, since log.retention.ms took precedence in the lost cluster too.
  const isChanged = (name: string) => given.has(name) && given.get(name) !== values[name];
  return Object.entries(values)
    .filter(([name]) => !given.has(name) && !isWaived(name, given) && !synonymsOf(name).some(isChanged));
}

/**
 * Returns a message, with the remedy, for each secret and each listener protection (such as TLS) that the backed-up
 * cluster had and this broker lacks, unless the operator has waived it.
 */
export function missingProtections(saved: SavedSettings, config: BrokerConfig, given: GivenTexts): string[] {
  const problems = saved.secrets.filter((name) => !given.has(name) && !isWaived(name, given)).map((name) =>
    `${name}: the backed-up cluster had this setting, and a backup holds no secrets; ` +
    `give it again, or do without it by adding its name to ${WAIVER_SETTING}`
  );
  for (const listener of isWaived("listeners", given) ? [] : listenersOf(config)) {
    const sameName = saved.listeners.find(({ name }) => scopeOf(name) === scopeOf(listener.name));
    const [fewest = []] = (sameName ? [sameName] : saved.listeners)
      .map((former) => [...protectionsOf(former).difference(protectionsOf(listener))])
      .sort((a, b) => a.length - b.length);
    if (fewest.length === 0) continue;
    problems.push(
      `listeners: ${listener.name} lacks what the backed-up cluster had: ${fewest.join(", ")}; ` +
        `give ${startFlags(saved).join(" ")}, or accept that by adding listeners to ${WAIVER_SETTING}`,
    );
  }
  return problems;
}

/** Returns the flags, quoted for a shell, for what a broker does not inherit. */
export function startFlags({ listeners, isSecure, nodeId, overriding, values }: SavedSettings): string[] {
  const flags = isSecure ? ["--secure"] : [];
  if (nodeId !== undefined) flags.push("--node-id", String(nodeId));
  for (const listener of listeners) flags.push("--listen", `${listener.name}=${formatAddress(listener)}`);
  if (listeners.some(({ name, protocol }) => name !== protocol)) {
    const protocols = listeners.map(({ name, protocol }) => `${name}:${protocol}`);
    flags.push("--set", `listener.security.protocol.map=${protocols.join()}`);
  }
  for (const name of overriding) flags.push("--set", `${name}=${values[name]}`);
  return flags.map(shellWord);
}

export function isWaived(name: string, given: GivenTexts): boolean {
  return (given.get(WAIVER_SETTING) ?? "").split(",").some((waived) => ["all", name].includes(scopeOf(waived.trim())));
}

export function givenTexts(config: BrokerConfig): GivenTexts {
  return new Map(Object.entries(config.given()).map(([name, value]) => [scopeOf(name), String(value)]));
}

/** Returns the definition of a broker setting; undefined for other settings of the process, such as the console's. */
export function definitionOf(name: string): Setting | undefined {
  return scopedSetting(name)?.setting ?? brokerSetting(name);
}

function isSaved(name: string, text: string): boolean {
  // A listen address is specific to one process, so save only "none": a disabled port must stay off after a restore.
  if (name === "console.listen" || name === "registry.listen") return text === "none";
  return !LOCAL.has(name) && definitionOf(name)?.effect !== "accepted";
}

function mayBeSecret(name: string, text: string, isProvided: boolean): boolean {
  const { type = "string", check } = definitionOf(name) ?? {};
  const isFreeText = (type === "string" || type === "list") && check?.words === undefined;
  const url = /^https?:/i.test(text.trim()) ? URL.parse(text) : null;
  return type === "password" || (isProvided && isFreeText) || Boolean(url?.username || url?.password || url?.search);
}

function synonymsOf(name: string): string[] {
  const groups = Object.values(brokerSynonyms).map((group) => group.map((synonym) => synonym.name));
  return groups.find((group) => group.includes(name)) ?? [];
}

function listenersOf(config: BrokerConfig): Listener[] {
  return listenerSecurities(config).map(({ name, protocol, clientAuth }) => {
    const entry = config.get("listeners").find((entry) => entry.startsWith(`${name}:`))!;
    const [, , host, port] = listenerPattern.exec(entry)!;
    const needsCertificate = clientAuth === "required";
    return { name, host: host.replace(/^\[|\]$/g, ""), port: Number(port), protocol, needsCertificate };
  });
}

function protectionsOf({ host, protocol, needsCertificate }: Listener): Set<string> {
  const protections = new Set<string>();
  if (protocol.endsWith("SSL")) protections.add("TLS");
  if (protocol.startsWith("SASL")) protections.add("SASL");
  if (needsCertificate) protections.add("client certificates");
  if (!isWildcard(host)) protections.add("a single address");
  if (isLoopback(host)) protections.add("loopback only");
  return protections;
}
