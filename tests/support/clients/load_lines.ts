/** Loads JSON lines without the command line. */

import { type InputRecord, parseJsonLine, whySkipped } from "../../../lib/admin/records/json_lines.ts";
import { type LoadOptions, RecordLoader } from "../../../lib/admin/records/loader.ts";
import { systemRandom } from "../../../lib/base/clock.ts";
import { CommandFailure } from "../../../lib/base/command_errors.ts";
import type { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { RecordWriter } from "../../../lib/network/client/record_writer.ts";

/**
 * Writes JSON lines to an existing topic, and returns how many records that were. Checks all lines first.
 * @throws {CommandFailure} that names the line @throws {KafkaError}
 */
export async function loadJsonLines(
  client: ClusterClient,
  topic: string,
  lines: Iterable<string> | AsyncIterable<string>,
  options: LoadOptions = {},
): Promise<number> {
  const leaders = client.leaders();
  const loader = await RecordLoader.open(client, leaders, topic, options);
  const records: InputRecord[] = [];
  let number = 0;
  for await (const line of lines) {
    number++;
    try {
      if (line.trim() === "" || whySkipped(line, topic) !== null) continue;
      const record = parseJsonLine(line);
      await loader.encode(record);
      records.push(record);
    } catch (error) {
      throw error instanceof SyntaxError ? new CommandFailure(`line ${number}: ${error.message}`) : error;
    }
  }
  await loader.place(records);
  await new RecordWriter(leaders, systemRandom, topic).write(records);
  return records.length;
}
