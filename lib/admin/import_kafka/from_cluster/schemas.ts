/**
 * The rule for schemas: kaas gives none of the source's IDs to a new schema. Differences are warnings, since clients may
 * keep their registry. But a sample is read with kaas's registry, so it is refused if its records would be misread.
 *
 * The source's schemas are read from the topic in which Confluent's registry and its replacements keep them, whether or
 * not that topic is selected, or from the registry of a source that is kaas.
 */

import * as z from "zod";
import { readJournal } from "../../../backup/snapshots/stored_coordinators.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { MemoryPool } from "../../../base/memory_budget.ts";
import { readGeneration, skippedSchemaIds } from "../../../cluster/membership/generation_file.ts";
import { SCHEMA_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { UnsupportedApi } from "../../../network/client/connection.ts";
import { RecordReader } from "../../../network/client/record_reader.ts";
import { partitionKey } from "../../../partition_state.ts";
import { RegistryError } from "../../../registry/api.ts";
import { RECORD_PARTS } from "../../../registry/schema_ids.ts";
import { SchemaStore, versionKey } from "../../../registry/store.ts";
import { splitSubject } from "../../../registry/subjects.ts";
import type { Journal } from "../../../storage/journal/journal.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { RegistryClient, restPath } from "../../schemas/client.ts";
import { namedSchemaOf } from "../../schemas/record_decoder.ts";
import { openUnservedJournal } from "../unserved_journal.ts";
import { type Finding, findings } from "./findings.ts";
import { committedRecords } from "./source.ts";
import type { Sides } from "./target.ts";
import type { Volume } from "./topic_copy.ts";

const TOPIC = "_schemas";
const PARTITION = { topic: TOPIC, partition: 0 };
const ADVICE = 'run "kaas schemas import URL" with the URL of the source\'s registry';

const recordKey = z.looseObject({ keytype: z.string() });
const schemaKey = z.object({ subject: z.string(), version: z.int() });
const schemaValue = schemaKey.extend({ id: z.int(), schema: z.string() });
type SourceSchema = z.infer<typeof schemaValue>;

export interface SchemaComparison {
  /** By context: the source's highest ID, if kaas could still give that out. */
  readonly unreserved: ReadonlyMap<string, number>;
  readonly findings: readonly Finding[];
}

export async function compareSchemas(sides: Sides): Promise<SchemaComparison> {
  const { options, plan: { sizes } } = sides;
  const { source: { client }, disk, dataFolder } = options;
  const only = (finding: Finding) => ({ unreserved: new Map(), findings: [finding] });
  const [{ errorCode }] = (await client.metadata([TOPIC])).topics;
  // A user without Describe is refused whether or not the topic exists. The sizes list hidden topics too.
  const isAbsent = errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED
    ? sizes !== null && !sizes.has(partitionKey(PARTITION))
    : errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  let theirs;
  try {
    theirs = isAbsent ? await askRegistry(client) : await readSchemas(client);
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED) throw error;
    return only({
      kind: "hidden",
      text: `comparing the schemas needs the right Read on ${TOPIC}; if there are any, ${ADVICE}`,
    });
  }
  if (theirs === null) {
    const text = `Not compared: schemas, since the source shows no topic ${TOPIC}. "kaas schemas import" copies them.`;
    return only({ kind: "note", text });
  }
  const store = await loadStore(options, await readJournal(disk, `${dataFolder}/${SCHEMA_SHARDS}/0`));
  const unreserved = new Map([...theirs.highestIds].filter(([context, id]) => store.nextId(context) <= id));
  const lacking = theirs.versions.filter((one) => !hasVersion(store, one));
  const texts = [];
  if (lacking.length > 0) {
    const [{ id, subject }] = lacking;
    texts.push(`kaas lacks ${counted(lacking.length, "schema")} of the source, such as ID ${id} of ${subject}`);
  }
  // Reserving comes too late for an ID that kaas has already given out.
  const allTaken = lacking.filter(({ id, subject, schema }) => {
    const own = store.schemaAt(splitSubject(subject).context, id);
    return own?.versions.some(({ isImported }) => !isImported) && store.contentOf(own).schema !== schema;
  });
  const [taken] = allTaken;
  if (taken) {
    texts.push(`ID ${taken.id} of ${taken.subject} is another schema in kaas, so records may be decoded wrongly`);
  }
  if (theirs.unreadable > 0) {
    texts.push(
      `${TOPIC} has ${counted(theirs.unreadable, "record")} of an unknown format, which could not be compared`,
    );
  }
  const warnings = texts.map((text) => `${text}; unless the clients keep their registry, ${ADVICE}`);
  const misread = options.isSample && !options.isForced && taken ? await firstUse(sides, allTaken) : [];
  return { unreserved, findings: [...findings("obstacle", misread), ...findings("warning", warnings)] };
}

/** Says where the records to copy first name one of these schemas, if they do. */
async function firstUse({ options: { source, sinceMs }, plan }: Sides, schemas: readonly SourceSchema[]) {
  const ids = new Set<unknown>(schemas.map(({ id }) => id));
  const leaders = source.client.leaders();
  for (const { topic } of plan.topics) {
    const reader = new RecordReader(leaders, "read_committed");
    await reader.assign(await leaders.partitionsOf(topic), sinceMs === null ? "start" : { timeMs: sinceMs }, "end");
    while (!reader.isDone) {
      for (const record of await reader.poll()) {
        const id = RECORD_PARTS.map((part) => namedSchemaOf(record, part)?.id).find((one) => ids.has(one));
        if (id === undefined) continue;
        return [
          `records of ${topic} have schema ${id}, which is another schema in kaas; import the sample into a new data ` +
          "folder, or give --force if its readers use the source's registry",
        ];
      }
    }
  }
  return [];
}

/** Returns the schemas of a source that is kaas. Null if it has none, or does not tell. */
async function askRegistry(client: ClusterClient) {
  const tool = client.asKaasTool();
  const versions: SourceSchema[] = await Array.fromAsync(RegistryClient.of(tool).allVersions())
    .catch((error) => error instanceof UnsupportedApi || error instanceof RegistryError ? [] : Promise.reject(error))
    .finally(() => tool.close());
  const highestIds = new Map<string, number>();
  for (const { subject, id } of versions.toSorted((a, b) => a.id - b.id)) {
    highestIds.set(splitSubject(subject).context, id);
  }
  return versions.length === 0 ? null : { versions, highestIds, unreadable: 0 };
}

/**
 * Durably keeps kaas from giving out the source's IDs.
 * @param client of the running kaas; null if no broker runs, and none can start
 * @throws {RegistryError} @throws {KafkaError} @throws {DiskError}
 */
export async function reserveSchemaIds(
  volume: StateOptions,
  client: ClusterClient | null,
  { unreserved }: SchemaComparison,
): Promise<void> {
  for (const [context, id] of unreserved) {
    if (client !== null) {
      await RegistryClient.of(client).call("PUT", restPath`/contexts/${context}/kaas/highest-id/${id}`);
      continue;
    }
    const journal = await openUnservedJournal(volume, SCHEMA_SHARDS, 0);
    await loadStore(volume, journal).then((store) => store.reserve(context, id)).finally(() => journal.close());
  }
}

/** The highest IDs, by context, also count deleted schemas, which old records may still use. */
async function readSchemas(client: ClusterClient) {
  const versions = new Map<string, SourceSchema>();
  const highestIds = new Map<string, number>();
  const jsonOf = (bytes: Uint8Array | null) => bytes && JSON.parse(new TextDecoder().decode(bytes));
  let unreadable = 0;
  for await (const record of committedRecords(client, PARTITION, 0)) {
    try {
      const key = recordKey.parse(jsonOf(record.key));
      if (key.keytype !== "SCHEMA") continue;
      if (record.value === null) {
        versions.delete(versionKey(schemaKey.parse(key)));
        continue;
      }
      const version = schemaValue.parse(jsonOf(record.value));
      const { context } = splitSubject(version.subject);
      versions.set(versionKey(version), version);
      highestIds.set(context, Math.max(highestIds.get(context) ?? 0, version.id));
    } catch (error) {
      if (!(error instanceof SyntaxError || error instanceof z.ZodError)) throw error;
      unreadable++;
    }
  }
  return { versions: [...versions.values()], highestIds, unreadable };
}

async function loadStore({ disk, dataFolder }: Volume, journal: Pick<Journal, "entries" | "get">) {
  const skipped = skippedSchemaIds(await readGeneration(disk, dataFolder));
  const store = new SchemaStore(journal, new MemoryPool(Infinity), skipped);
  await store.load();
  return store;
}

/** An imported schema may be in another context, and a registry may serve another text than it stores. */
function hasVersion(store: SchemaStore, { id, subject, version, schema }: SourceSchema): boolean {
  return store.schemasWith(id).flatMap(({ versions }) => versions).some((own) =>
    own.version === version && splitSubject(own.subject).name === splitSubject(subject).name &&
    (own.isImported || store.contentOf(own.schema).schema === schema)
  );
}
