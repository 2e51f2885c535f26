/**
 * The folder of files with which each test starts. It is read once, and loaded again after each reset.
 *
 *     topics.json        like the option `topics`
 *     TOPIC.jsonl        records, as `kaas consume --json` prints them
 *     schemas/SUBJECT.*  a schema, whose type follows from .avsc, .proto or .json
 */

import { extname, join } from "node:path";
import { type InputRecord, parseJsonLine } from "../../lib/admin/records/json_lines.ts";
import { RecordEncoder } from "../../lib/admin/records/line_schemas.ts";
import { RegistryClient } from "../../lib/admin/schemas/client.ts";
import { settleAll } from "../../lib/base/async/settle_all.ts";
import { systemRandom } from "../../lib/base/clock.ts";
import { parseInputJson } from "../../lib/base/input_json.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { RecordWriter } from "../../lib/network/client/record_writer.ts";
import type { ListenerInfo } from "../../lib/network/server/handler.ts";
import { readInputText } from "../../lib/volume/disk/input_file.ts";
import { type Params, parsed, topicList } from "./calls.ts";
import { about, namesIn } from "./fixture_files.ts";
import { FixtureSchemas } from "./fixture_schemas.ts";

type Topic = Params<"createTopic">;

/** All records stay in memory, for the resets. */
const MAX_FILE_MIB = 256;
const TIMEOUT_MS = 60_000;

interface RecordFile {
  readonly path: string;
  readonly topic: string;
  readonly records: readonly (InputRecord & { readonly line: number })[];
}

export class Fixtures {
  #isEncoded = false;

  private constructor(
    readonly topics: readonly Topic[],
    private readonly files: readonly RecordFile[],
    private readonly schemas: FixtureSchemas,
  ) {}

  /** @param given topics that take precedence over those of the folder. @throws {Error} naming the file */
  static async read(folder: string, given: readonly Topic[]): Promise<Fixtures> {
    const files: RecordFile[] = [];
    let listed: Topic[] = [];
    let schemas = new FixtureSchemas([]);
    for (const name of await about(folder, () => namesIn(folder))) {
      const path = join(folder, name);
      if (name === "schemas") schemas = await FixtureSchemas.read(path);
      else if (name === "topics.json") {
        listed = parsed(path, topicList, await about(path, async () => parseInputJson(await readInputText(path))));
      } else if (/^\.(jsonl|ndjson)$/i.test(extname(name))) files.push(await readRecordFile(path, name));
      else throw new Error(`${path}: expected topics.json, TOPIC.jsonl, or the folder schemas`);
    }
    const topics = new Map([...listed, ...given].map((topic) => [topic.name, topic]));
    for (const file of files) topics.set(file.topic, topicFor(file, topics.get(file.topic)));
    return new Fixtures([...topics.values()], files, schemas);
  }

  /** Registers the schemas, and writes the records. The topics must exist. @throws {Error} naming the file */
  async load({ advertisedHost: host, advertisedPort: port }: ListenerInfo): Promise<void> {
    const client = new ClusterClient({ bootstrap: [{ host, port }], timeoutMs: TIMEOUT_MS });
    try {
      const registry = RegistryClient.of(client);
      await this.schemas.register(registry);
      // Each reset gives the schemas the same IDs.
      for (const file of this.#isEncoded ? [] : this.files) await this.#encode(registry, file);
      this.#isEncoded = true;
      await settleAll(
        this.files.map(({ path, topic, records }) =>
          about(path, () => new RecordWriter(client.leaders(), systemRandom, topic).write(records))
        ),
      );
    } finally {
      client.close();
    }
  }

  async #encode(registry: RegistryClient, { path, topic, records }: RecordFile): Promise<void> {
    const encoder = await RecordEncoder.open(registry, topic, {});
    for (const record of records) {
      await about(`${path}, line ${record.line}`, async () => {
        await this.schemas.adopt(registry, topic, record);
        await encoder.encode(record);
      });
    }
  }
}

async function readRecordFile(path: string, name: string): Promise<RecordFile> {
  const lines = (await about(path, () => readInputText(path, MAX_FILE_MIB))).split("\n");
  const records = lines.flatMap((text, at) => {
    if (text.trim() === "") return [];
    try {
      const record = parseJsonLine(text);
      // Without a key or a partition, a record would land anywhere, and a test would pass by chance.
      return { ...record, partition: record.formerPartition ?? (record.key === null ? 0 : undefined), line: at + 1 };
    } catch (error) {
      throw new Error(`${path}, line ${at + 1}: ${errorText(error, { forPeople: true })}`);
    }
  });
  return { path, topic: name.slice(0, -extname(name).length), records };
}

/** Completes a topic so that it holds the records of a file. */
function topicFor({ path, topic: name, records }: RecordFile, topic: Topic = { name, config: {} }): Topic {
  const needed = records.reduce((count, { partition = 0 }) => Math.max(count, partition + 1), 1);
  if (needed > (topic.partitions ?? Infinity)) {
    throw new Error(`${path} has records for partition ${needed - 1}, but ${name} has only ${topic.partitions}`);
  }
  // A file in git grows old, and its tests would begin to fail one day.
  const hasTimes = records.some(({ timestamp }) => timestamp !== undefined);
  return {
    name,
    partitions: topic.partitions ?? (needed > 1 ? needed : undefined),
    config: { ...hasTimes && { "retention.ms": -1 }, ...topic.config },
  };
}
