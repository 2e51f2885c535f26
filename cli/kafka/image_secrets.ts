/** The variables with which Kafka's image is told about key stores, their passwords, and a JAAS file. */

import type { CommandContext } from "../command_context.ts";
import type { GivenSetting } from "../config_file.ts";

const SECRETS = "/etc/kafka/secrets";

/** Returns the settings that they stand for. A variable whose file is unreadable is left out, and so is reported. */
export async function imageSecrets(
  { environment, readTextFile }: Pick<CommandContext, "environment" | "readTextFile">,
): Promise<GivenSetting[]> {
  const read = (path: string) => readTextFile(path).catch(() => "");
  const settings: GivenSetting[] = [];
  for (const [where, value] of Object.entries(environment)) {
    const add = (name: string, text = "") => text !== "" && settings.push({ name, values: [text], where });
    const [, store, kind] = /^KAFKA_SSL_(KEY|KEYSTORE|TRUSTSTORE)_(FILENAME|CREDENTIALS)$/.exec(where) ?? [];
    if (kind === "FILENAME" && value !== "") add(`ssl.${store.toLowerCase()}.location`, `${SECRETS}/${value}`);
    if (kind === "CREDENTIALS") add(`ssl.${store.toLowerCase()}.password`, (await read(`${SECRETS}/${value}`)).trim());
    const jaas = where === "KAFKA_OPTS" && /-Djava\.security\.auth\.login\.config=(\S+)/.exec(value);
    if (jaas) add("sasl.jaas.config", plainModuleOf(await read(jaas[1])));
  }
  return settings;
}

/** Returns the entry for PLAIN in the section KafkaServer of a JAAS file. */
function plainModuleOf(text: string): string | undefined {
  const tokens = (text.match(/"(?:\\.|[^"\\])*"|\/\/[^\n]*|\/\*.*?\*\/|[^\s{};="/]+|\S/gs) ?? [])
    .filter((token) => !/^\/[/*]/.test(token));
  const start = tokens.findIndex((token, at) => token === "KafkaServer" && tokens[at + 1] === "{");
  const section = start < 0 ? [] : tokens.slice(start, tokens.indexOf("}", start));
  const first = section.findIndex((token) => token.endsWith(".PlainLoginModule"));
  if (first < 0) return undefined;
  return section.slice(first, section.indexOf(";", first) + 1)
    .reduce((entry, token) => entry + (entry.endsWith("=") || "=;".includes(token) ? "" : " ") + token);
}
