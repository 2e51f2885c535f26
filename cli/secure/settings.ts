/** The settings that `kaas broker --secure` stands for. */

import { BrokerConfig } from "../../lib/config/broker_config.ts";
import { listenerSecurities } from "../../lib/config/listener_security.ts";
import { clusterPath } from "../../lib/volume/layout.ts";
import { givenListeners, type GivenValues } from "../kafka/implied_settings.ts";
import type { SettingTarget } from "../setting_names.ts";

export const ADMINISTRATOR = "admin";
/** Stands for the broker's key until `setup.ts` has made it. */
export const KEY_PLACEHOLDER = "(to be made)";

/** Returns the folder of the CA and of the administrator's client file. */
export function secureFolder(dataFolder: string): string {
  return clusterPath(dataFolder, "secure");
}

/** Returns the path of the administrator's `client.properties`. */
export function clientFileIn(dataFolder: string): string {
  return `${secureFolder(dataFolder)}/admin.properties`;
}

/** Returns the settings that replace or complete the given ones. */
export function secureSettings(given: GivenValues["given"]): Map<SettingTarget, string> {
  const text = (name: SettingTarget) => given.get(name)?.texts.join();
  const settings = new Map<SettingTarget, string>([
    ["authorizer.class.name", text("authorizer.class.name") ?? "StandardAuthorizer"],
    ["super.users", [`User:${ADMINISTRATOR}`, text("super.users")].filter(Boolean).join(";")],
  ]);
  if (!given.has("ssl.keystore.location") && !given.has("ssl.keystore.key")) {
    settings.set("ssl.keystore.key", KEY_PLACEHOLDER);
  }
  if (given.has("listener.security.protocol.map")) return settings;
  // A listener without a name of its own is called PLAINTEXT.
  const renamed = (names: string) => names.replace(/(?<=^|,)PLAINTEXT(?=:|$)/g, "SASL_SSL");
  settings.set("listeners", renamed(text("listeners") ?? BrokerConfig.of().text("listeners")!));
  for (const name of ["advertised.listeners", "inter.broker.listener.name"] as const) {
    if (given.has(name)) settings.set(name, renamed(text(name)!));
  }
  const protocols = givenListeners(given).map(({ name, protocol }) => `${renamed(name)}:${renamed(protocol)}`);
  return settings.set("listener.security.protocol.map", protocols.join());
}

/** Returns the settings that contradict `--secure`. */
export function secureProblems(config: BrokerConfig): string[] {
  const problems = listenerSecurities(config).filter((one) => !one.hasTls || one.admitsAnonymous)
    .map(({ name, protocol }) => `--secure: listener ${name} uses ${protocol}, expected TLS and authentication`);
  const isOpen = config.get("authorizer.class.name") === "" || config.get("allow.everyone.if.no.acl.found") ||
    config.get("authorizer.trial.enable");
  if (isOpen) {
    problems.push(
      "--secure: authorizer.class.name, authorizer.trial.enable or allow.everyone.if.no.acl.found is set so that " +
        "ACLs are not enforced; remove that setting",
    );
  }
  return problems;
}

/** A forgotten flag must not open a cluster. @throws {Error} if the data folder was secured, and these settings are not */
export async function refuseIfSecured(config: BrokerConfig, dataFolder: string): Promise<void> {
  const folder = secureFolder(dataFolder);
  if (config.get("authorizer.class.name") !== "" || await Deno.stat(folder).catch(() => null) === null) return;
  throw new Error(
    `${dataFolder} was set up with --secure, or imported from a secured cluster; give that flag, or remove ${folder} ` +
      "to serve clients without authentication",
  );
}
