/** Reading and writing messages. */

import * as z from "zod";
import { systemClock, systemRandom } from "../../../../base/clock.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { RecordWriter } from "../../../../network/client/record_writer.ts";
import { RegistryClient } from "../../../schemas/client.ts";
import { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { SearchEvent } from "../../api.ts";
import type { ConsoleUser } from "../console_user.ts";
import { readMessage, searchEvents, type Source } from "../messages/search.ts";
import { change, index, list, offset, query, text, topicPartition } from "./operation.ts";

const searchSchema = z.object({
  topic: text,
  partition: index.nullable(),
  from: z.enum(["newest", "oldest", "offset", "time", "live"]),
  at: z.int(),
  filterIn: z.enum(["anywhere", "key", "value", "header", "expression"]),
  filter: z.string().max(1000),
  rest: list(z.object({ partition: index, start: offset, end: offset }))
    .refine((all) => new Set(all.map(({ partition }) => partition)).size === all.length).optional(),
});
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

/** Runs a search on connections of its own. */
export async function* search(consoleUser: ConsoleUser, input: unknown): AsyncGenerator<SearchEvent> {
  const client = consoleUser.newClient();
  try {
    yield* searchEvents(sourceOf(client, consoleUser), searchSchema.parse(input));
  } finally {
    client.close();
  }
}

export const messages = {
  message: query(
    { ...topicPartition, offset },
    (input, client, consoleUser) => readMessage(sourceOf(client, consoleUser), input),
  ),
  produce: change(record, ({ topic, headers, ...content }, client) => {
    const writer = new RecordWriter(client.leaders(), systemRandom, topic);
    return writer.write([{ ...content, headers: headers.map(([key, value]) => ({ key, value })) }]);
  }),
};
