/** The variables with which the images of Apache and Confluent are told about key stores, their passwords, and a JAAS file. */

import { UsageError } from "../../lib/base/command_errors.ts";
import type { CommandContext } from "../command_context.ts";
import type { GivenSetting } from "../config_file.ts";

const SECRETS = "/etc/kafka/secrets";
const NO_USERS = "PlainLoginModule required;";

/**
 * Translates the image's variables for secrets into settings. A variable whose file is unreadable yields no setting,
 * and is therefore reported as unused. An unreadable password file is also listed in `tlsProblems`, which matter only
 * if a listener has TLS.
 * @throws {UsageError} if a file is not text
 */
export async function imageSecrets(
  { environment, readTextFile }: Pick<CommandContext, "environment" | "readTextFile">,
): Promise<{ settings: GivenSetting[]; tlsProblems: string[] }> {
  const read = (path: string) =>
    readTextFile(path).catch((error) => {
      if (error instanceof SyntaxError) throw new UsageError([`cannot read ${path}: ${error.message}`]);
      return null;
    });
  const settings: GivenSetting[] = [];
  const tlsProblems: string[] = [];
  for (const [where, value] of Object.entries(environment)) {
    const add = (name: string, text = "") => text !== "" && settings.push({ name, values: [text], where });
    const [, store, kind] = /^KAFKA_SSL_(KEY|KEYSTORE|TRUSTSTORE)_(FILENAME|CREDENTIALS)$/.exec(where) ?? [];
    if (kind === "FILENAME" && value !== "") add(`ssl.${store.toLowerCase()}.location`, `${SECRETS}/${value}`);
    if (kind === "CREDENTIALS" && value !== "") {
      const password = await read(`${SECRETS}/${value}`);
      if (password === null) tlsProblems.push(`${where}: cannot read ${SECRETS}/${value}; mount that file`);
      add(`ssl.${store.toLowerCase()}.password`, password?.trim());
    }
    const jaas = where === "KAFKA_OPTS" && /-Djava\.security\.auth\.login\.config=(\S+)/.exec(value);
    if (jaas) { for (const [name, entry] of jaasSettings(await read(jaas[1]) ?? "")) add(name, entry); }
  }
  return { settings, tlsProblems };
}

/** Returns the settings for a JAAS file. A section LISTENER.KafkaServer replaces KafkaServer for that listener. */
function* jaasSettings(text: string): Iterable<[name: string, entry: string]> {
  const tokens = (text.match(/"(?:\\.|[^"\\])*"|\/\/[^\n]*|\/\*.*?\*\/|[^\s{};="/]+|\S/gs) ?? [])
    .filter((token) => !/^\/[/*]/.test(token));
  for (const [at, token] of tokens.entries()) {
    const [name, listener] = /^(?:(.+)\.)?KafkaServer$/.exec(token) ?? [];
    if (name === undefined || tokens[at + 1] !== "{") continue;
    const section = tokens.slice(at, tokens.indexOf("}", at));
    // Another vendor's module decides in its own way who gets in.
    if (listener === undefined && !section.some((one) => /\.(Plain|Scram|OAuthBearer)LoginModule$/.test(one))) continue;
    const entry = plainModuleOf(section) ?? NO_USERS;
    if (listener === undefined) yield ["sasl.jaas.config", entry];
    else yield [`listener.name.${listener}.plain.sasl.jaas.config`, entry];
  }
}

/** Returns the entry for PLAIN among the tokens of a section. */
function plainModuleOf(section: readonly string[]): string | undefined {
  const first = section.findIndex((token) => token.endsWith(".PlainLoginModule"));
  if (first < 0) return undefined;
  return section.slice(first, section.indexOf(";", first) + 1)
    .reduce((entry, token) => entry + (entry.endsWith("=") || "=;".includes(token) ? "" : " ") + token);
}
