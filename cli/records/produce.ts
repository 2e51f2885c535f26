/**
 * Implements `kaas produce`. Regular files are checked first. After that, input is written as it arrives.
 */

import type { InputRecord } from "../../lib/admin/records/json_lines.ts";
import { type LoadOptions, RecordLoader } from "../../lib/admin/records/loader.ts";
import { shellWord } from "../../lib/base/advice.ts";
import { type Clock, systemRandom, until } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { isRetriable, KafkaError } from "../../lib/base/errors.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { RecordWriter } from "../../lib/network/client/record_writer.ts";
import { metadataRequest, metadataResponse } from "../../lib/protocol/messages/metadata.ts";
import { Compression } from "../../lib/protocol/records/batch.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { type ConnectedOptions, withCluster } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import { expiryCheck } from "./expired_records.ts";
import { fieldLayout, type FieldOptions } from "./field_layout.ts";
import { DEFAULT_FORMAT, formatLayout, type InputLayout, parseHeader } from "./format.ts";
import { BLANK, isPlainlyValid, readRecords, type TextRules } from "./input_records.ts";
import { jsonLayout } from "./json_lines.ts";

export interface ProduceOptions extends ConnectedOptions, LoadOptions, FieldOptions {
  readonly key?: string | undefined;
  readonly header?: readonly string[] | undefined;
  readonly partition?: number | undefined;
  readonly format?: string | undefined;
  readonly whole?: true | undefined;
  readonly raw?: true | undefined;
  readonly tombstones?: true | undefined;
  readonly compression?: keyof typeof Compression | undefined;
}

const CREATION_POLLING = { intervalMs: 100, timeoutMs: 2000 };

const wholeLayout: InputLayout = {
  terminator: null,
  takesAnything: true,
  parse: (bytes, start, end) => ({ value: bytes.subarray(start, end) }),
};

export async function produce(
  context: CommandContext,
  topic: string,
  files: readonly string[],
  options: ProduceOptions,
): Promise<void> {
  const { terminal, streams } = context;
  if (options.keepPartitions && !options.json) throw new UsageError(["--keep-partitions: needs --json"]);
  const layout = layoutOf(options);
  const inputs = await Promise.all(
    (files.length === 0 ? ["-"] : files).map((file) =>
      streams.input(file).catch((error) => {
        if (!(error.cause instanceof Deno.errors.NotFound)) throw error;
        // The name of a file is no record, and the advice has none of the flags.
        const isText = layout.takesAnything && !options.whole && !/[./\\]\w+$/.test(file);
        const advice = isText ? `. To send it as text: echo ${shellWord(file)} | kaas produce ${topic}` : "";
        throw new CommandFailure(`cannot read ${file}: there is no such file${advice}`);
      })
    ),
  );
  const isTyped = inputs.some(({ isTerminal }) => isTerminal);
  const skipped = new Map<string, number>();
  const count = await withCluster(context, options, async (client) => {
    client.waitsForStorage = true;
    const leaders = client.leaders();
    const loader = await RecordLoader.open(client, leaders, topic, options);
    const reading = { topic, layout, loader, text: textRulesOf(options) };
    let creation: Promise<unknown> | undefined;
    // A file that is refused leaves no new topic behind.
    const requireTopic = () =>
      creation ??= awaitTopic(client, leaders.clock, topic, !options.keepPartitions).then((isFound) => {
        if (isFound || !options.keepPartitions) return leaders.partitionsOf(topic);
        throw new CommandFailure(
          `there is no topic ${topic}. For --keep-partitions, create it with as many partitions as the source has: ` +
            `kaas topics create ${topic} --partitions N`,
        );
      });
    const writer = new RecordWriter(leaders, systemRandom, topic, Compression[options.compression ?? "none"]);
    const bar = new ProgressBar(terminal, leaders.clock, inputs.reduce((sum, { size }) => sum + size, 0));
    const refuseExpired = expiryCheck(client, leaders.clock, topic, requireTopic);
    const writeAll = async () => {
      // A pipe has no size, and can be read only once.
      for (const { name } of inputs.filter(({ size }) => size < Infinity)) {
        if (await isPlainlyValid(await streams.input(name), reading)) continue;
        for await (const { records } of readRecords(await streams.input(name), reading)) {
          if (!options.yes) await refuseExpired(records);
          // Other records can always be placed.
          const doubtful = records.filter(({ value = null, partition, formerPartition }) =>
            value === null || (partition ?? 0) > 0 || formerPartition !== undefined
          );
          if (doubtful.length > 0) await requireTopic().then(() => loader.place(doubtful));
        }
      }
      await requireTopic();
      if (isTyped) terminal.err("Type one record per line. Ctrl-D ends.\n");
      await writer.writeAll(placedRecords());
    };
    async function* placedRecords(): AsyncGenerator<InputRecord[]> {
      for (const input of inputs) {
        for await (const { records, bytes } of readRecords(input, reading, skipped)) {
          if (!options.yes) await refuseExpired(records);
          await loader.place(records);
          yield records;
          if (!isTyped) bar.advance(bytes, () => counted(writer.acknowledged, "record"));
        }
      }
    }
    try {
      const signal = await Promise.race([writeAll(), context.nextStopSignal()]);
      if (signal !== undefined) throw new CommandFailure(`stopped by ${signal}`);
      return writer.acknowledged;
    } catch (error) {
      if (!(error instanceof CommandFailure || error instanceof KafkaError)) throw error;
      throw new CommandFailure(`${error.message} (${counted(writer.acknowledged, "record")} acknowledged)`);
    } finally {
      bar.end();
      for (const [why, lines] of skipped) terminal.err(`Skipped ${counted(lines, "line")} ${why}.\n`);
    }
  });
  if (count === 0 && skipped.size > 0) {
    const isBlank = skipped.size === 1 && skipped.has(BLANK);
    throw new CommandFailure(`the input has ${isBlank ? "only blank lines" : `no committed record of topic ${topic}`}`);
  }
  if (terminal.errIsTerminal) terminal.err(`Wrote ${counted(count, "record")} to ${topic}.\n`);
}

/** Returns the layout of the input. Its records are completed from the flags. */
function layoutOf(options: ProduceOptions): InputLayout {
  const { format = DEFAULT_FORMAT, json, whole, keyField, timeField, schema, keySchema } = options;
  const textLayout = (keyField ?? timeField) === undefined ? formatLayout(format) : fieldLayout(options);
  const { parse, ...layout } = json ? jsonLayout : whole ? wholeLayout : textLayout;
  const common = (options.header ?? []).map(parseHeader);
  return {
    ...layout,
    takesAnything: layout.takesAnything === true && (schema ?? keySchema) === undefined,
    matches: (schema ?? keySchema ?? options.tombstones) === undefined ? layout.matches : undefined,
    parse(bytes, start, end) {
      const record = parse(bytes, start, end);
      record.partition ??= options.partition;
      record.key ??= options.key;
      if (options.tombstones && record.value?.length === 0) record.value = null;
      if (common.length > 0) record.headers = record.headers?.concat(common) ?? common;
      return record;
    },
  };
}

/** Returns null if the input is to be sent as it is. A format with NUL is not one of text. */
function textRulesOf({ format = DEFAULT_FORMAT, json, whole, raw, tombstones, key }: ProduceOptions): TextRules | null {
  if (raw || whole || format.includes("\\0")) return null;
  return {
    keepsCrlf: /\\r|\r/.test(format),
    // There, an empty line deletes the key.
    keepsBlankLines: tombstones === true && key !== undefined && format === DEFAULT_FORMAT && !json,
    advice: json
      ? 'write other bytes as {"base64": …}'
      : "unpack it if it is compressed. --whole sends a binary file as one record, and --raw cuts it at each newline byte",
  };
}

/** A topic that is still being created looks like one that the broker will not create, so this waits only briefly. */
function awaitTopic(client: ClusterClient, clock: Clock, name: string, mayCreate: boolean): Promise<boolean> {
  return until(clock, async () => {
    const { topics: [{ errorCode }] } = await client.any(metadataRequest, metadataResponse, {
      topics: [{ name, topicId: ZERO_UUID }],
      allowAutoTopicCreation: mayCreate,
      includeTopicAuthorizedOperations: false,
    });
    return !isRetriable(errorCode);
  }, CREATION_POLLING);
}
