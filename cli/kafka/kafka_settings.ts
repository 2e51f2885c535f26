/**
 * Settings that were written for Apache Kafka: `server.properties`, and the `KAFKA_*` variables of its images.
 *
 * Kafka starts in spite of names that it does not know, and real configurations are full of them. So kaas reports such
 * a name and starts too, unless the cluster would be less protected without the setting, or a file misspells one
 * that has an effect. Variables get no such check, since other programs have `KAFKA_*` variables too.
 */

import type { BrokerConfig } from "../../lib/config/broker_config.ts";
import { isProviderSetting } from "../../lib/config/config_providers.ts";
import { isForListener, scopedTreatment } from "../../lib/config/listener_scope.ts";
import { listenerSecurities, type ListenerSecurity } from "../../lib/config/listener_security.ts";
import { parseProperties } from "../../lib/config/properties.ts";
import {
  brokerSetting,
  brokerSettings,
  editDistance,
  isBrokerSettingName,
  MAX_SETTINGS,
  MAX_TYPING_ERRORS,
  misspelledName,
} from "../../lib/config/settings.ts";
import { changesNothing, harmlessSettings, isProtective } from "../../lib/config/unused_settings.ts";
import type { GivenSetting, GivenSettings } from "../config_file.ts";
import { explainUnknown, resolveSettingName, shortNames } from "../setting_names.ts";
import { isInPod } from "./implied_settings.ts";

/** Parses a properties file. `path` is used only in messages. */
export function propertiesSettings(path: string, text: string): GivenSettings {
  const all = Array.from(
    parseProperties(text),
    ([name, { value, line }]) => ({ name, values: [value], where: `${path}:${line}` }),
  );
  if (all.length > MAX_SETTINGS) {
    return { settings: [], problems: [`${path}: the file has more than ${MAX_SETTINGS} entries`] };
  }
  const { settings, foreign = [] } = split(all, (name) => resolveSettingName(name) !== undefined);
  const problems: string[] = [];
  const others = foreign.filter((one) => {
    const mistake = mistakeIn(one, settings);
    if (mistake !== undefined) problems.push(`${one.where}: ${one.name}: ${mistake}`);
    return mistake === undefined;
  });
  return { settings, foreign: others, problems };
}

/** The names whose absence changes what a broker does. */
const effectiveNames: readonly string[] = [
  "secure",
  ...shortNames.map(({ name }) => name),
  ...Object.keys(brokerSettings).filter((name) => brokerSetting(name)?.effect !== "accepted"),
];

/** Says what is wrong with an unknown entry of a file, if it was clearly meant for kaas. */
function mistakeIn({ name, values: [value] }: GivenSetting, given: readonly GivenSetting[]): string | undefined {
  if (reasons.some(([names]) => names.test(name))) return undefined;
  const written = name === "export" ? value.split("=")[0] : name;
  const meant = misspelledName(written.replace(/^(KAAS|KAFKA(_CFG)?)_/, ""), effectiveNames);
  if (meant === undefined || given.some((one) => one.name === meant)) return undefined;
  if (meant === "secure") return explainUnknown(meant);
  return `${
    /^KA(AS|FKA)_/.test(written) ? "a variable is not read from this file" : "unknown setting"
  }, did you mean ${meant}?`;
}

/** The variables that Kubernetes makes for a Service whose name begins with `kafka`. */
const serviceLink = /_SERVICE_(HOST|PORT)|_PORT_\d+_(TCP|UDP|SCTP)|_PORT=(tcp|udp|sctp):/;

/**
 * The variables that only a broker has: its addresses, folders and role, and those that guard its records. The systemd
 * unit sets KAFKA_CLUSTER_CREATE_ENABLE.
 */
const ofBroker =
  /^KAFKA_((ADVERTISED_)?LISTENERS|LOG_DIRS|PROCESS_ROLES|CLUSTER_CREATE_ENABLE|LOG_CLEANUP_POLICY|(CFG|LOG_RETENTION|AUTHORIZER)_.+)$/;

/**
 * Outside a container, applications name their clients' settings `KAFKA_*` too. Returns the environment without those
 * variables, unless one shows that they are meant for a broker. KAFKA_OPTS stays, since Kafka's own scripts read it.
 */
export function withoutApplicationVariables(
  environment: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const all = Object.entries(environment);
  if (isInPod(environment) || all.some(([name, value]) => value !== "" && ofBroker.test(name))) return environment;
  return Object.fromEntries(all.filter(([name]) => !name.startsWith("KAFKA_") || name === "KAFKA_OPTS"));
}

/** Reads the `KAFKA_*` variables. In a name, `_` stands for a dot, `__` for `_`, and `___` for `-`. */
export function kafkaVariables(environment: Readonly<Record<string, string>>): GivenSettings {
  const all: GivenSetting[] = [];
  for (const [variable, value] of Object.entries(environment).sort()) {
    if (!variable.startsWith("KAFKA_") || serviceLink.test(`${variable}=${value}`)) continue;
    // Bitnami's image has its own prefix, which wins.
    if (environment[variable.replace("KAFKA_", "KAFKA_CFG_")]) continue;
    const name = variable.replace(/^KAFKA_(CFG_)?/, "").toLowerCase().replace(
      /_{1,3}/g,
      ({ length }) => "._-"[length - 1],
    );
    if (value === "") continue;
    all.push({ name, values: [value.trim()], where: variable });
  }
  // KAFKA_DATA or KAFKA_LOG_LEVEL are meant for some other program.
  return split(all, (name) => isBrokerSettingName(name) || resolveSettingName(name)?.own === null);
}

function split(all: readonly GivenSetting[], isKnown: (name: string) => boolean): GivenSettings {
  const current = all.map((one) => ({
    ...one,
    name: one.name.replace(/^(delegation\.token)\.master\.key$/, "$1.secret.key"),
  }));
  const { settings = [], foreign = [] } = Object.groupBy(
    current,
    ({ name }) => isKnown(name) || isProviderSetting(name) ? "settings" : "foreign",
  );
  return { settings, foreign, problems: [] };
}

type Reasons = readonly (readonly [names: RegExp, reason: string])[];

/** Explanations for the settings that Kafka has removed, and for variables that are not settings. */
const reasons: Reasons = [
  ...harmlessSettings,
  [
    /^(inter\.broker|controller)\.(user|password)(\.file)?$/,
    "brokers authenticate to each other with a secret on the volume",
  ],
  [/^ssl\.(key|keystore|truststore)\.credentials$/, "its file in /etc/kafka/secrets is unreadable or empty"],
  [/^client\.listener\.name$/, "all listeners serve clients"],
  [/^(advertised\.)?(port|host\.name)$/, "listeners and advertised.listeners replace it"],
  [/^zookeeper\./, "kaas needs no ZooKeeper; brokers form a cluster by sharing a data folder"],
  [/^inter\.broker\.protocol\.version$/, "brokers need no common protocol version"],
  [/^log\.message\.(format\.version|downconversion\.enable)$/, "records are stored in format 2, for all clients"],
  [/^(broker\.id\.generation\.enable|reserved\.broker\.max\.id)$/, "a broker without node.id chooses its own id"],
  [
    /^controlled\.shutdown\.(max\.retries|retry\.backoff\.ms)$/,
    "a stopping broker hands its partitions over for up to a minute",
  ],
  [/^leader\.imbalance\.per\.broker\./, "the controller keeps the leaders balanced"],
  [/^offsets\.commit\.required\.acks$/, "a commit is acknowledged when it is durable"],
  [/^quota\.(producer|consumer)\.default$/, "set default quotas with kafka-configs instead"],
  [/^control\.plane\./, "the controller reaches the brokers through the data folder"],
  [/^password\.encoder\./, "it encrypts what Kafka stores in ZooKeeper"],
  [
    /^opts$/,
    "kaas does not run on a JVM; a JAAS file must be readable, and have a KafkaServer section for PLAIN, SCRAM or OAUTHBEARER",
  ],
  [/(^|\.)(opts|jmx|log4j)(\.|$)/, "kaas does not run on a JVM"],
];

/** Says why a setting that kaas does not know is not used. */
export function explainUnsupportedSetting(name: string): string {
  return reasons.find(([names]) => names.test(name))?.[1] ?? explainUnknown(name);
}

/** The settings of Kafka that put Java code, which may be stricter, in place of its own checks. */
const pluggedIn = /^(ssl|sasl|security|principal)\.(.+\.)?(class|providers?|trustmanager\.algorithm)$/;

/**
 * The settings for which ignoring a misspelled name could leave the cluster unprotected, or lose records. Each pattern
 * comes with the condition under which that risk exists.
 */
const guarded: readonly (readonly [RegExp, (listeners: readonly ListenerSecurity[], value: string) => boolean])[] = [
  [/^(authorizer\.|log\.(dirs|retention\.\w+|cleanup\.policy)$|offsets\.retention\.minutes)/, () => true],
  [/^(delete\.topic|auto\.create\.topics)\.enable|^listener\.security/, () => true],
  [/^listeners$/, (listeners, value) => /SSL|SASL/i.test(value) && listeners.every(isOpen)],
  [/^ssl\./, (listeners) => listeners.some(({ hasTls }) => hasTls)],
  [/^(sasl|delegation)\.|^connections\.max\.reauth/, (listeners) => listeners.some(({ hasSasl }) => hasSasl)],
];

/**
 * Returns whether a setting that kaas does not know may protect access to this cluster, or its data.
 * @param given the names of the known settings that were given
 */
export function mayRestrictAccess(
  { name, values: [value] }: GivenSetting,
  config: BrokerConfig,
  given: ReadonlySet<string>,
): boolean {
  const scoped = scopedTreatment(name, value);
  // The listeners of Kafka's quorum are not opened, and so need no protection.
  if (scoped) return scoped.kind === "refused" && !isForListener(name, config.get("controller.listener.names"));
  if (changesNothing(name, value)) return false;
  const listeners = listenerSecurities(config);
  if (name === "opts") return value.includes("java.security.auth.login.config") && listeners.some(lacksJaas);
  if (isProtective(name)) return true;
  if (pluggedIn.test(name)) return !listeners.every(isOpen);
  return Object.keys(brokerSettings).some((meant) =>
    editDistance(name, meant) <= MAX_TYPING_ERRORS && !given.has(meant) &&
    guarded.some(([names, matters]) => names.test(meant) && matters(listeners, value))
  );
}

function isOpen({ protocol }: ListenerSecurity): boolean {
  return protocol === "PLAINTEXT";
}

/** A JAAS file may also be meant only for ZooKeeper. */
function lacksJaas(listener: ListenerSecurity): boolean {
  return listener.mechanisms.some((mechanism) => !listener.get("sasl.jaas.config", mechanism));
}
