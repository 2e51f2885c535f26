/** Reading and writing messages. */

import * as z from "zod";
import { systemClock, systemRandom } from "../../../../base/clock.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { RecordWriter } from "../../../../network/client/record_writer.ts";
import { index, list, text, topicPartition } from "../../../../operations/declaration.ts";
import { readTopicFacts } from "../../../operations/changes/basis.ts";
import { planErasure } from "../../../operations/changes/erase_records.ts";
import { existingTopics, withAllPartitions } from "../../../operations/partitions.ts";
import { schemaMarker } from "../../../records/line_schemas.ts";
import { matchingOffsets } from "../../../records/matching_offsets.ts";
import { Placement } from "../../../records/placement.ts";
import { RegistryClient } from "../../../schemas/client.ts";
import { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { ConsoleUser } from "../console_user.ts";
import { criteriaOf, erasureLines } from "../messages/criteria.ts";
import { readMessage, searchStep, type Source } from "../messages/search.ts";
import { change, offset, query } from "./operation.ts";

const ranges = list(z.object({ partition: index, start: offset, end: offset }))
  .refine((all) => new Set(all.map(({ partition }) => partition)).size === all.length).optional();
const search = {
  topic: text,
  partition: index.nullable(),
  from: z.enum(["newest", "oldest", "offset", "time", "live"]),
  at: z.int(),
  filterIn: z.enum(["anywhere", "key", "value", "header", "expression"]),
  filter: z.string().max(1000),
  timeZone: text.refine(isTimeZone, "unknown time zone").optional(),
  nowMs: z.int().min(0).max(1e14).optional(),
  limit: z.int().min(1).max(5000),
  topicId: text.optional(),
  rest: ranges,
  after: ranges,
  isDownload: z.boolean().optional(),
};
const record = {
  topic: text,
  partition: index.optional(),
  key: z.string().nullable(),
  value: z.string().nullable(),
  headers: list(z.tuple([text, z.string()])),
};
const erasure = {
  targets: list(
    z.object({
      topic: text,
      partition: index.nullable(),
      topicId: text.optional(),
      offsets: list(offset).optional(),
    }),
  ).refine(({ length }) => length > 0),
  // An empty filter would match every record.
  search: z.object({
    ...search,
    filter: search.filter.min(1),
    from: search.from.refine((from: string): boolean => from !== "live").default("oldest"),
    at: search.at.default(0),
  })
    .pick({ filter: true, filterIn: true, from: true, at: true, timeZone: true, nowMs: true }).optional(),
  gaps: z.object({ undecodedRecords: offset, reasons: list(text) }).optional(),
};
const EXTERNAL_REGISTRY_MS = 3000;

function isTimeZone(timeZone: string): boolean {
  try {
    return Boolean(new Intl.DateTimeFormat("en", { timeZone }));
  } catch {
    return false;
  }
}

function sourceOf(client: ClusterClient, { home }: ConsoleUser): Source {
  const registry = home.registryUrl === null
    ? RegistryClient.of(client)
    : RegistryClient.at(home.registryUrl, EXTERNAL_REGISTRY_MS);
  const decoder = new RecordDecoder(registry, systemClock);
  // `kaas produce` compares the marks with the cluster's own registry.
  const mark: Source["mark"] = home.registryUrl !== null ? (record) => record : schemaMarker(decoder, (error) => {
    throw error;
  });
  return { client, decoder, mark };
}

export const messages = {
  search: query(search, async (input, client, consoleUser) => {
    const { topicId = (await existingTopics(client, [input.topic]))[0].topicId } = input;
    return { ...await searchStep(sourceOf(client, consoleUser), { ...input, topicId }), topicId };
  }),
  message: query(
    { ...topicPartition, offset, topicId: search.topicId, isDownload: search.isDownload },
    (input, client, consoleUser) => readMessage(sourceOf(client, consoleUser), input),
  ),
  eraseRecords: change(erasure, async ({ search, gaps, targets: given }, client, consoleUser) => {
    const targets = await withAllPartitions(client, given);
    if (search === undefined) return await planErasure(client, { targets, gaps });
    const criteria = criteriaOf(search, search.nowMs ?? systemClock.wallMs());
    const { decoder } = sourceOf(client, consoleUser);
    const plan = await planErasure(
      client,
      { targets, gaps },
      (open) => matchingOffsets(client, open, { ...criteria, decoder }),
    );
    return { ...plan, scope: erasureLines(search, targets), pinned: { ...plan.pinned, search } };
  }),
  produce: change(record, ({ topic, headers, ...content }, client) => ({
    subject: `topic ${topic}`,
    loss: null,
    basis: () => readTopicFacts(client, [topic]),
    async run() {
      const leaders = client.leaders();
      const records = [{ ...content, headers: headers.map(([key, value]) => ({ key, value })) }];
      await new Placement(leaders, topic, "Search for the key, and give its partition").place(records);
      const [result] = await new RecordWriter(leaders, systemRandom, topic).write(records);
      return { result, lines: [`Wrote 1 record to ${topic}/${result.partition}, at offset ${result.offset}.`] };
    },
  })),
};
