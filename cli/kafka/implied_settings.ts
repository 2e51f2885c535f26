/** Defaults that follow from other settings or from running in the image. Every source overrides them. */

import { BrokerConfig } from "../../lib/config/broker_config.ts";
import { listenerSecurities, ListenerSecurity } from "../../lib/config/listener_security.ts";
import type { GivenSetting } from "../config_file.ts";
import type { SettingTarget } from "../setting_names.ts";
import { isForBitnami } from "./bitnami.ts";

/** What the sources have said. */
export interface GivenValues {
  readonly given: ReadonlyMap<SettingTarget, { readonly texts: readonly string[]; readonly where: string }>;
  /** Kafka's settings that kaas does not know, in order of precedence. */
  readonly foreign: readonly GivenSetting[];
  readonly environment: Readonly<Record<string, string>>;
  readonly isContainer: boolean;
  readonly defaultFolder?: string | undefined;
}

/** Settings that Kafka has replaced by others. */
const renamed: Readonly<Record<string, readonly SettingTarget[]>> = {
  "log.message.timestamp.difference.max.ms": [
    "log.message.timestamp.before.max.ms",
    "log.message.timestamp.after.max.ms",
  ],
};

/** Returns the listeners that the sources name so far. */
export function givenListeners(given: GivenValues["given"]): ListenerSecurity[] {
  const text = (name: SettingTarget) => given.get(name)?.texts.join();
  return listenerSecurities(
    BrokerConfig.of().with({
      "listeners": text("listeners") ?? text("advertised.listeners"),
      "listener.security.protocol.map": text("listener.security.protocol.map"),
      "controller.listener.names": text("controller.listener.names"),
    }),
  );
}

/** Returns whether this broker runs in a pod from kaas's Kubernetes manifests, which set `POD_NAME`. */
export function isInPod(environment: GivenValues["environment"]): boolean {
  return Boolean(environment.KUBERNETES_SERVICE_HOST && environment.POD_NAME);
}

/** Returns the defaults, and the foreign settings that went into them. */
export function impliedSettings(
  { given, foreign, environment, isContainer, defaultFolder }: GivenValues,
): { settings: GivenSetting[]; used: GivenSetting[] } {
  const settings: GivenSetting[] = [];
  const used: GivenSetting[] = [];
  const imply = (name: SettingTarget, value: string, where = used.at(-1)?.where ?? "--container") =>
    settings.push({ name, values: [value], where });
  /** Reads a foreign setting, such as those that preceded `listeners` until Kafka 2.8. */
  const old = (name: string) => {
    const form = name.endsWith("port") ? /^\d+$/ : /./;
    const setting = foreign.find((one) => one.name === name && form.test(one.values[0]));
    if (setting !== undefined) used.push(setting);
    return setting?.values[0].replace(/^[^[].*:.*/, "[$&]");
  };

  if (defaultFolder !== undefined) imply("log.dirs", defaultFolder);
  if (isContainer && environment.CLUSTER_ID) imply("cluster.id", environment.CLUSTER_ID, "CLUSTER_ID");
  // CoreDNS and the JVM cache an address for 30 s.
  if (isInPod(environment)) imply("broker.rejoin.delay.ms", "32000", "POD_NAME");

  for (const [name, successors] of Object.entries(renamed)) {
    const setting = foreign.find((one) => one.name === name);
    if (setting !== undefined) used.push(setting);
    for (const successor of setting ? successors : []) imply(successor, setting!.values[0]);
  }
  if (isForBitnami(environment)) {
    // Bitnami's image requires client certificates by default; on SASL_SSL only if KAFKA_TLS_CLIENT_AUTH says so.
    const asked = old("tls.client.auth");
    for (const { name, hasTls, hasSasl } of givenListeners(given)) {
      if (!hasTls || (asked === undefined && (hasSasl || given.has("ssl.client.auth")))) continue;
      imply(`listener.name.${name}.ssl.client.auth`, asked ?? "required", "KAFKA_TLS_CLIENT_AUTH");
    }
  }
  const listeners = given.get("listeners")?.texts.join();
  const advertised = given.get("advertised.listeners");
  if (listeners === undefined && advertised?.where.startsWith("KAFKA_")) {
    imply("listeners", advertised.texts.join().replace(/\/\/[^,]*:/g, "//:"), advertised.where);
    return { settings, used };
  }
  const [host, port] = listeners === undefined ? [old("host.name"), old("port")] : [];
  const [toldHost, toldPort] = advertised === undefined ? [old("advertised.host.name"), old("advertised.port")] : [];
  if (listeners === undefined && (isContainer || used.length > 0)) {
    imply("listeners", `PLAINTEXT://${host ?? (isContainer || toldHost ? "" : "localhost")}:${port ?? 9092}`);
  }
  if (toldHost || toldPort || (isContainer && listeners === undefined && host === undefined)) {
    const fallback = listeners === undefined ? "localhost" : "";
    imply("advertised.listeners", `PLAINTEXT://${toldHost ?? host ?? fallback}:${toldPort ?? 0}`);
  }
  return { settings, used };
}
