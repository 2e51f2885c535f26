/** The tables in docs/ that are generated from the code. `deno task docs` writes them, and a test checks them. */

import type { Broker } from "../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../lib/broker/handlers/table.ts";
import { groupSettings } from "../../../lib/config/group_config.ts";
import { formatSetting, type Setting } from "../../../lib/config/setting.ts";
import { brokerSettings } from "../../../lib/config/settings.ts";
import { topicSettings } from "../../../lib/config/topic_settings.ts";
import { missingFeatures } from "../../../lib/config/unused_settings.ts";
import { apacheKafkaTables } from "./apache_kafka_tables.ts";
import { commandReference } from "./command_reference.ts";
import { fromPlainText } from "./markdown.ts";
import { metricReference } from "./metric_reference.ts";
import { readSource } from "./source_files.ts";

/** The tables of each document, by the name in their markers. */
const tables: Record<string, Record<string, () => string>> = {
  "docs/reference/compatibility.md": {
    "Apache Kafka's tests": apacheKafkaTables,
    "clients": clientTable,
    "apis": apiTable,
    "other apis": otherApiTable,
  },
  "docs/reference/commands.md": { commands: commandReference },
  "docs/reference/metrics.md": { metrics: metricReference },
  "docs/reference/settings.md": {
    "topic settings": () => settingsTable(applied(topicSettings)),
    "group settings": () => settingsTable(applied(groupSettings)),
    "settings": () => settingsTable(applied(brokerSettings)),
    "settings without effect": withoutEffectTable,
  },
};

/** Paths of the documents that have generated tables. */
export const generatedDocs = Object.keys(tables);

/** Returns the text of a document with up-to-date tables. @throws if a marker is missing */
export function withCurrentTables(path: string): string {
  let text = readSource(path);
  for (const [name, table] of Object.entries(tables[path])) {
    const begin = `<!-- generated: ${name} -->\n`;
    const from = text.indexOf(begin);
    const to = text.indexOf(`<!-- end: ${name} -->`);
    if (from < 0 || to < from) throw new Error(`${path} has no markers for ${name}`);
    text = `${text.slice(0, from)}${begin}${table()}${text.slice(to)}`;
  }
  return text;
}

/** Each tested client, with the files in tests/clients that pin its versions. */
const clients: readonly (readonly [name: string, language: string, ...manifests: string[]])[] = [
  ["kafka-clients", "Java", "java/pom-0.9.xml", "java/pom-0.10.xml", "java/pom-2.0.xml", "java/pom-4.4.xml"],
  ["kafka-streams", "Java", "java/pom-streams.xml"],
  ["kafka-tools", "Java", "java/pom-tools.xml"],
  ["confluent-kafka", "Python", "confluent/requirements.txt"],
  ["franz-go", "Go", "franz_go/go.mod"],
  ["sarama", "Go", "sarama/go-1.43.3.mod", "sarama/go-1.45.0.mod", "sarama/go.mod"],
  ["kafkajs", "JavaScript", "kafkajs/package.json"],
  ["@platformatic/kafka", "JavaScript", "platformatic/package.json"],
];

function clientTable(): string {
  const rows = clients.map(([name, language, ...manifests]) =>
    `| ${name} | ${language} | ${manifests.map((manifest) => pinnedVersion(name, manifest)).join(", ")} |\n`
  );
  return `| Client | Language | Versions |\n|---|---|---|\n${rows.join("")}`;
}

/** Reads a version from a pom.xml, requirements.txt, go.mod or package.json. */
function pinnedVersion(name: string, manifest: string): string {
  const pattern = new RegExp(`${name}(?:</artifactId>\\s*<version>|==| v|": ")(\\d+(?:\\.\\d+)+)`);
  const match = pattern.exec(readSource(`tests/clients/programs/${manifest}`));
  if (match === null) throw new Error(`${manifest} does not pin ${name}`);
  return match[1];
}

function apiTable(): string {
  const handlers = handlersOf({} as Broker).filter(({ betweenBrokers }) => !betweenBrokers).map(({ request }) =>
    request
  ).sort((a, b) => a.apiKey - b.apiKey);
  const rows = handlers.map(({ name, apiKey, minVersion, maxVersion }) =>
    `| ${apiKey} | ${name.replace(/Request$/, "")} | ${
      minVersion === maxVersion ? minVersion : `${minVersion}–${maxVersion}`
    } |\n`
  );
  return `| Key | API | Versions |\n|---:|---|---|\n${rows.join("")}`;
}

/** Why kaas does not offer an API of Kafka to clients. */
const withoutMeaning: readonly (readonly [names: RegExp, why: string])[] = [
  [
    /^(Vote|\w+QuorumEpoch|FetchSnapshot|\w+RaftVoter)$/,
    "A lease elects the controller. There is no Raft quorum or log",
  ],
  [
    /^(Broker(Registration|Heartbeat)|ControllerRegistration|UnregisterController)$/,
    "Processes register by leases on the volume, and those of controllers go away by themselves",
  ],
  [/^(AlterPartition|AssignReplicasToDirs)$/, "A partition has one copy. There is no replication"],
  [/^(Envelope|AllocateProducerIds)$/, "Brokers change the volume themselves, and do not ask a controller"],
  [/ShareGroupState/, "A partition's leader keeps its share state. There is no share coordinator"],
];

/** @throws if Kafka has an API that is neither served nor explained */
function otherApiTable(): string {
  const served = new Set(
    handlersOf({} as Broker).flatMap(({ betweenBrokers, request }) => betweenBrokers ? [] : request.apiKey),
  );
  const requests = readSource("tests/golden/protocol_facts.json").matchAll(
    /"(\w+)Request","type":"request","apiKey":(\d+),"validVersions":"\d/g,
  );
  const byReason = Map.groupBy(requests.filter(([, , key]) => !served.has(Number(key))), ([, name]) => {
    const reason = withoutMeaning.find(([names]) => names.test(name));
    if (reason === undefined) throw new Error(`${name} is not served`);
    return reason[1];
  });
  const rows = Array.from(
    byReason,
    ([why, apis]) => `| ${apis.map(([, name, key]) => `${name} (${key})`).join(", ")} | ${why} |\n`,
  );
  return `| APIs | Why |\n|---|---|\n${rows.join("")}`;
}

function settingsTable(settings: readonly Setting[]): string {
  const rows = settings.map((setting) => {
    const value = formatSetting(setting);
    return `| \`${setting.name}\` | ${value === null ? "not set" : value === "" ? "empty" : `\`${value}\``} | ` +
      `${fromPlainText(setting.doc)} |\n`;
  });
  return `| Setting | Default | Description |\n|---|---|---|\n${rows.join("")}`;
}

/** Lists the settings that have no effect, with one row per reason. */
function withoutEffectTable(): string {
  const names = new Map<string, string[]>();
  for (const [of, table] of [["topics", topicSettings], ["brokers", brokerSettings]] as const) {
    for (const { name, effect, doc } of sorted(table)) {
      if (effect === "applied") continue;
      const row = `${of} | ${effect} | ${fromPlainText(doc.replace(/^No effect: /, ""))}`;
      names.set(row, [...names.get(row) ?? [], `\`${name}\``]);
    }
  }
  for (const [prefix, feature] of missingFeatures) {
    const row = `brokers | refused | kaas does not have ${feature}.`;
    names.set(row, [...names.get(row) ?? [], `\`${prefix}${prefix.endsWith(".") ? "*" : ""}\``]);
  }
  const rows = Array.from(names, ([row, settings]) => `| ${settings.join(", ")} | ${row} |\n`);
  return `| Settings | Scope | Status | Reason |\n|---|---|---|---|\n${rows.join("")}`;
}

function applied(table: Readonly<Record<string, Setting>>): Setting[] {
  return sorted(table).filter(({ effect, visibility }) => effect === "applied" && visibility !== "internal");
}

function sorted(table: Readonly<Record<string, Setting>>): Setting[] {
  return Object.values(table).sort((a, b) => a.name < b.name ? -1 : 1);
}
