/** Reading and writing messages. */

import * as z from "zod";
import { systemClock, systemRandom } from "../../../../base/clock.ts";
import { CommandFailure } from "../../../../base/command_errors.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { RecordWriter } from "../../../../network/client/record_writer.ts";
import { existingTopics } from "../../../operations/partitions.ts";
import { RegistryClient } from "../../../schemas/client.ts";
import { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { ConsoleUser } from "../console_user.ts";
import { readMessage, searchStep, type Source } from "../messages/search.ts";
import { change, index, list, offset, query, text, topicPartition } from "./operation.ts";

const ranges = list(z.object({ partition: index, start: offset, end: offset }))
  .refine((all) => new Set(all.map(({ partition }) => partition)).size === all.length).optional();
const search = {
  topic: text,
  partition: index.nullable(),
  from: z.enum(["newest", "oldest", "offset", "time", "live"]),
  at: z.int(),
  filterIn: z.enum(["anywhere", "key", "value", "header", "expression"]),
  filter: z.string().max(1000),
  timeZone: text.optional(),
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
const EXTERNAL_REGISTRY_MS = 3000;

function sourceOf(client: ClusterClient, { home }: ConsoleUser): Source {
  const registry = home.registryUrl === null
    ? RegistryClient.of(client)
    : RegistryClient.at(home.registryUrl, EXTERNAL_REGISTRY_MS);
  return { leaders: client.leaders(), decoder: new RecordDecoder(registry, systemClock) };
}

export const messages = {
  search: query(search, async (input, client, consoleUser) => {
    const [{ topicId }] = await existingTopics(client, [input.topic]);
    if (topicId !== (input.topicId ?? topicId)) {
      throw new CommandFailure(`topic ${input.topic} has been replaced by another with this name; search again`);
    }
    return { ...await searchStep(sourceOf(client, consoleUser), input), topicId };
  }),
  message: query(
    { ...topicPartition, offset },
    (input, client, consoleUser) => readMessage(sourceOf(client, consoleUser), input),
  ),
  produce: change(record, ({ topic, headers, ...content }, client) => ({
    subject: `topic ${topic}`,
    loss: null,
    async run() {
      const writer = new RecordWriter(client.leaders(), systemRandom, topic);
      const [result] = await writer.write([{ ...content, headers: headers.map(([key, value]) => ({ key, value })) }]);
      return { result, lines: [`Wrote 1 record to ${topic}/${result.partition}, at offset ${result.offset}.`] };
    },
  })),
};
