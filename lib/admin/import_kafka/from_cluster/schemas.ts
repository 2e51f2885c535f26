/**
 * The rule for schemas: kaas gives none of the source's IDs to a new schema. Differences are warnings, since clients may
 * keep their registry. The source's schemas are read from the topic in which Confluent's registry and its replacements
 * keep them, whether or not that topic is selected.
 */

import * as z from "zod";
import { readJournal } from "../../../backup/snapshots/stored_coordinators.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { MemoryPool } from "../../../base/memory_budget.ts";
import { readGeneration, skippedSchemaIds } from "../../../cluster/membership/generation_file.ts";
import { SCHEMA_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { partitionKey } from "../../../partition_state.ts";
import { SchemaStore, versionKey } from "../../../registry/store.ts";
import { splitSubject } from "../../../registry/subjects.ts";
import type { Journal } from "../../../storage/journal/journal.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { RegistryClient, restPath } from "../../schemas/client.ts";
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

export async function compareSchemas({ options, plan: { sizes } }: Sides): Promise<SchemaComparison> {
  const { source: { client }, disk, dataFolder } = options;
  const only = (finding: Finding) => ({ unreserved: new Map(), findings: [finding] });
  const [{ errorCode }] = (await client.metadata([TOPIC])).topics;
  // A user without Describe is refused whether or not the topic exists. The sizes list hidden topics too.
  const isAbsent = errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED
    ? sizes !== null && !sizes.has(partitionKey(PARTITION))
    : errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  if (isAbsent) {
    const text = `Not compared: schemas, since the source shows no topic ${TOPIC}. "kaas schemas import" copies them.`;
    return only({ kind: "note", text });
  }
  let theirs;
  try {
    theirs = await readSchemas(client);
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED) throw error;
    return only({
      kind: "hidden",
      text: `comparing the schemas needs the right Read on ${TOPIC}; if there are any, ${ADVICE}`,
    });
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
  const taken = lacking.find(({ id, subject, schema }) => {
    const own = store.schemaAt(splitSubject(subject).context, id);
    return own?.versions.some(({ isImported }) => !isImported) && store.contentOf(own).schema !== schema;
  });
  if (taken) {
    texts.push(`ID ${taken.id} of ${taken.subject} is another schema in kaas, so records may be decoded wrongly`);
  }
  if (theirs.unreadable > 0) {
    texts.push(
      `${TOPIC} has ${counted(theirs.unreadable, "record")} of an unknown format, which could not be compared`,
    );
  }
  const warnings = texts.map((text) => `${text}; unless the clients keep their registry, ${ADVICE}`);
  return { unreserved, findings: findings("warning", warnings) };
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
