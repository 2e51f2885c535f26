/** The variables and files of Bitnami's image, other than `KAFKA_CFG_*`. Its default user and password do not exist here. */

import { UsageError } from "../../lib/base/command_errors.ts";
import type { ProviderSources } from "../../lib/config/config_providers.ts";
import type { GivenSetting } from "../config_file.ts";

export const BITNAMI_FOLDERS = ["/bitnami/kafka", "/opt/bitnami/kafka"];

/** The files in `config/certs`, by the setting that they stand for. */
const stores = {
  "ssl.keystore.location": ["kafka.keystore.jks", "kafka.keystore.pem"],
  "ssl.keystore.key.location": ["kafka.keystore.key"],
  "ssl.truststore.location": ["kafka.truststore.jks", "kafka.truststore.pem"],
};

/** Returns whether the variables were written for this image. */
export function isForBitnami(environment: ProviderSources["environment"]): boolean {
  return Object.keys(environment).some((name) => /^KAFKA_(CFG_|CLIENT_USERS|CERTIFICATE_PASSWORD)/.test(name));
}

/** Returns the settings that Bitnami's variables stand for, which yield to all others. @throws {UsageError} */
export async function bitnamiSettings(sources: ProviderSources): Promise<GivenSetting[]> {
  if (!isForBitnami(sources.environment)) return [];
  const settings = [...await userSettings(sources), ...await tlsSettings(sources)];
  const clusterId = await variable("KAFKA_KRAFT_CLUSTER_ID", sources);
  return clusterId ? [...settings, settingOf("cluster.id", clusterId.value, clusterId.where)] : settings;
}

async function userSettings(sources: ProviderSources): Promise<GivenSetting[]> {
  const options: string[] = [];
  const used: string[] = [];
  for (const pair of [["CLIENT_USERS", "CLIENT_PASSWORDS"], ["INTER_BROKER_USER", "INTER_BROKER_PASSWORD"]]) {
    const found = await Promise.all(pair.map((name) => variable(`KAFKA_${name}`, sources)));
    const isList = pair[0].endsWith("S");
    const [users, passwords] = found.map((one) => !one ? [] : isList ? one.value.split(/[,;\s]+/) : [one.value]);
    // kaas needs no inter-broker user, but accepts it, because deployments often use it as their administrator.
    if (
      !isList && (users.length !== passwords.length || (options.length === 0 && !protocolsOf(sources).includes("SASL")))
    ) continue;
    if (users.length !== passwords.length) {
      throw new UsageError([`KAFKA_${pair[1]}: expected one password for each of KAFKA_${pair[0]}`]);
    }
    options.push(...users.map((user, at) => `user_${user}=${JSON.stringify(passwords[at])}`));
    used.push(...found.flatMap((one) => one?.where ?? []));
  }
  if (options.length === 0) return [];
  const where = used.join(", ");
  return [
    settingOf("sasl.users", options.join(" "), where),
    settingOf("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", where),
  ];
}

async function tlsSettings(sources: ProviderSources): Promise<GivenSetting[]> {
  const { environment } = sources;
  const settings = new Map<string, GivenSetting>();
  const set = (name: string, value: string, where?: string) => settings.set(name, settingOf(name, value, where));
  const isPem = environment.KAFKA_TLS_TYPE?.toUpperCase() === "PEM";
  for (const [name, files] of Object.entries(stores)) {
    for (const file of files.filter((file) => file.endsWith(".jks") !== isPem)) {
      for (const path of BITNAMI_FOLDERS.map((folder) => `${folder}/config/certs/${file}`)) {
        if (await exists(path, sources)) set(name, path, environment.KAFKA_TLS_TYPE && "KAFKA_TLS_TYPE");
      }
    }
  }
  const password = await variable("KAFKA_CERTIFICATE_PASSWORD", sources);
  if (password) {
    for (const store of ["key", "keystore", "truststore"]) {
      set(`ssl.${store}.password`, password.value, password.where);
    }
  }
  for (const [where, value] of Object.entries(environment).filter(([, value]) => value !== "")) {
    if (where === "KAFKA_TLS_TRUSTSTORE_FILE") set("ssl.truststore.location", value, where);
    const listener = /^KAFKA_TLS_(.+)_CLIENT_AUTH$/.exec(where)?.[1];
    if (listener) set(`listener.name.${listener.toLowerCase()}.ssl.client.auth`, value, where);
  }
  return [...settings.values()];
}

function protocolsOf({ environment }: ProviderSources): string {
  return `${environment.KAFKA_CFG_LISTENERS} ${environment.KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP}`;
}

function settingOf(name: string, value: string, where = "Bitnami's default"): GivenSetting {
  return { name, values: [value], where };
}

/** Reads a variable, or the file that `NAME_FILE` names. @throws {UsageError} */
async function variable(name: string, { environment, readTextFile }: ProviderSources) {
  const where = environment[`${name}_FILE`] ? `${name}_FILE` : name;
  const value = where === name ? environment[name] : await readTextFile(environment[where]).catch((error) => {
    throw new UsageError([`${where}: cannot read ${environment[where]}: ${error.message}`]);
  });
  return value ? { value: value.trim(), where } : null;
}

function exists(path: string, { readTextFile }: ProviderSources): Promise<boolean> {
  return readTextFile(path).then(() => true, (error) => !(error instanceof Deno.errors.NotFound));
}
