/** Implements `kaas produce`. Whatever input has arrived is written at once, and acknowledged before more is read. */

import { Buffer } from "node:buffer";
import { shellWord } from "../../lib/base/advice.ts";
import { type Clock, systemRandom, until } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { isRetriable, KafkaError } from "../../lib/base/errors.ts";
import { sizeText } from "../../lib/base/text_table.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { type NewRecord, RecordWriter } from "../../lib/network/client/record_writer.ts";
import { metadataRequest, metadataResponse } from "../../lib/protocol/messages/metadata.ts";
import { Compression } from "../../lib/protocol/records/batch.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { type ConnectedOptions, withCluster } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import type { Input } from "../streams.ts";
import { expiryCheck } from "./expired_records.ts";
import { DEFAULT_FORMAT, formatLayout, type InputLayout, parseHeader } from "./format.ts";
import { jsonLayout } from "./json_lines.ts";
import { encodingLayout, type EncodingOptions } from "./schemas.ts";

export interface ProduceOptions extends ConnectedOptions, EncodingOptions {
  readonly key?: string | undefined;
  readonly header?: readonly string[] | undefined;
  readonly partition?: number | undefined;
  readonly format?: string | undefined;
  readonly whole?: true | undefined;
  readonly yes?: true | undefined;
  readonly tombstones?: true | undefined;
  readonly compression?: keyof typeof Compression | undefined;
}

/** The default of `socket.request.max.bytes`. */
const MAX_RECORD_BYTES = 100 * 1024 * 1024;
const CREATION_POLLING = { intervalMs: 100, timeoutMs: 2000 };

const wholeLayout: InputLayout = { terminator: null, parse: (value) => ({ value }) };

export async function produce(
  context: CommandContext,
  topic: string,
  files: readonly string[],
  options: ProduceOptions,
): Promise<void> {
  const { terminal, streams } = context;
  const plainLayout = layoutOf(options);
  const inputs = await Promise.all(
    (files.length === 0 ? ["-"] : files).map((file) =>
      streams.input(file).catch((error) => {
        if (!(error.cause instanceof Deno.errors.NotFound)) throw error;
        throw new CommandFailure(
          `cannot read ${file}: there is no such file. To send it as text: echo ${
            shellWord(file)
          } | kaas produce ${topic}`,
        );
      })
    ),
  );
  const isTyped = inputs.some(({ isTerminal }) => isTerminal);
  const skipped = new Map<string, number>();
  const count = await withCluster(context, options, async (client) => {
    const layout = await encodingLayout(client, plainLayout, options);
    const leaders = client.leaders();
    await createIfMissing(client, leaders.clock, topic);
    await leaders.partitionsOf(topic);
    if (isTyped) terminal.err("Type one record per line. Ctrl-D ends.\n");
    const writer = new RecordWriter(leaders, systemRandom, topic, Compression[options.compression ?? "none"]);
    const bar = new ProgressBar(terminal, leaders.clock, inputs.reduce((sum, { size }) => sum + size, 0));
    const refuseExpired = expiryCheck(client, leaders.clock, topic);
    const writeAll = async () => {
      for (const input of inputs) {
        for await (const { records, bytes } of readRecords(input, layout, topic, skipped)) {
          if (!options.yes) await refuseExpired(records);
          await writer.write(records);
          if (!isTyped) bar.advance(bytes, counted(writer.acknowledged, "record"));
        }
      }
    };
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
  if (count === 0 && skipped.size > 0) throw new CommandFailure(`the input has no committed record of topic ${topic}`);
  if (terminal.errIsTerminal) terminal.err(`Wrote ${counted(count, "record")} to ${topic}.\n`);
}

/** Returns the layout of the input. Its records are completed from the flags. */
function layoutOf(options: ProduceOptions): InputLayout {
  const { format = DEFAULT_FORMAT, json, whole } = options;
  const { parse, ...layout } = json ? jsonLayout : whole ? wholeLayout : formatLayout(format);
  const common = (options.header ?? []).map(parseHeader);
  return {
    ...layout,
    parse(bytes) {
      const { key, value, headers, timestamp, partition = options.partition } = parse(bytes);
      return {
        partition,
        timestamp,
        key: key ?? options.key,
        value: options.tombstones && value?.length === 0 ? null : value,
        headers: headers?.concat(common) ?? common,
      };
    },
  };
}

/** A topic that is still being created looks like one that the broker will not create, so this waits only briefly. */
async function createIfMissing(client: ClusterClient, clock: Clock, name: string): Promise<void> {
  await until(clock, async () => {
    const { topics: [{ errorCode }] } = await client.any(metadataRequest, metadataResponse, {
      topics: [{ name, topicId: ZERO_UUID }],
      allowAutoTopicCreation: true,
      includeTopicAuthorizedOperations: false,
    });
    return !isRetriable(errorCode);
  }, CREATION_POLLING);
}

/**
 * Yields records as they arrive, with their size in the input.
 * @param skipped counts the pieces that are left out, by reason
 * @throws {CommandFailure} after the last good record
 */
async function* readRecords(input: Input, layout: InputLayout, topic: string, skipped: Map<string, number>) {
  const { terminator, whySkipped, parse } = layout;
  let count = 0;
  for await (const pieces of split(input, terminator)) {
    const bytes = pieces.reduce((sum, { length }) => sum + length + (terminator?.length ?? 0), 0);
    const records: NewRecord[] = [];
    let problem: string | null = null;
    try {
      for (const piece of pieces) {
        const why = whySkipped?.(piece, topic) ?? null;
        if (why === null) records.push(parse(piece));
        else skipped.set(why, (skipped.get(why) ?? 0) + 1);
      }
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      problem = error.message;
    }
    yield { records, bytes };
    count += records.length;
    if (problem !== null) throw new CommandFailure(`${input.name}, record ${count + 1}: ${problem}`);
  }
}

/** Cuts the input at each terminator. The last piece needs none. */
async function* split(input: Input, terminator: Uint8Array | null): AsyncGenerator<Buffer[]> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  for await (const chunk of input.chunks) {
    held.push(chunk);
    heldBytes += chunk.length;
    if (heldBytes > MAX_RECORD_BYTES) {
      throw new CommandFailure(`${input.name}: a record is larger than ${sizeText(MAX_RECORD_BYTES)}`);
    }
    if (terminator === null || !chunk.includes(terminator.at(-1)!)) continue;
    const bytes = Buffer.concat(held);
    const pieces: Buffer[] = [];
    let start = 0;
    for (let end; (end = bytes.indexOf(terminator, start)) >= 0; start = end + terminator.length) {
      pieces.push(bytes.subarray(start, end));
    }
    held = [bytes.subarray(start)];
    heldBytes = bytes.length - start;
    yield pieces;
  }
  if (terminator === null) yield [Buffer.concat(held)];
  else if (heldBytes > 0) yield [withoutClosing(Buffer.concat(held), terminator)];
}

/** Strips the terminator from a last line that lacks only the newline: the `;` if the format ends in `;\n`. */
function withoutClosing(line: Buffer, terminator: Uint8Array): Buffer {
  const closing = Buffer.from(`${Buffer.from(terminator)}`.replace(/\r?\n$/, ""));
  const end = line.length - closing.length;
  return end >= 0 && line.subarray(end).equals(closing) ? line.subarray(0, end) : line;
}
