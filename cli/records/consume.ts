/** Implements `kaas consume`. A group's offsets are committed only after their records were written to the output. */

import { existingTopics } from "../../lib/admin/operations/partitions.ts";
import { finishesWithin, sleep, systemClock } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../lib/network/client/offsets.ts";
import { type Position, type ReadRecord, RecordReader } from "../../lib/network/client/record_reader.ts";
import { concatenate } from "../../lib/protocol/records/concatenate.ts";
import { type ConnectedOptions, withCluster } from "../admin/cluster_options.ts";
import { topicsAndPartitions } from "../admin/topic_arguments.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import type { Streams } from "../streams.ts";
import { DEFAULT_FORMAT, formatPrinter, type Printer } from "./format.ts";
import { GroupMember } from "./group_member.ts";
import { jsonPrinter } from "./json_lines.ts";
import { parsePosition } from "./position.ts";
import { type Decode, decoding } from "./schemas.ts";
import { ShareMember } from "./share_member.ts";

export interface ConsumeOptions extends ConnectedOptions {
  readonly from?: string | undefined;
  readonly until?: string | undefined;
  readonly follow?: true | undefined;
  readonly count?: number | undefined;
  readonly group?: string | undefined;
  readonly shareGroup?: string | undefined;
  readonly format?: string | undefined;
  readonly decode?: true | undefined;
  readonly raw?: true | undefined;
  readonly uncommitted?: true | undefined;
  readonly failIfEmpty?: true | undefined;
}

const UNASSIGNED_PAUSE_MS = 200;
const WRITE_BYTES = 64 * 1024;
/**
 * If the output is read slowly, printing pauses at this interval to commit offsets. After a stop signal, blocked output
 * gets twice this time to finish.
 */
const PRINT_MS = 1000;
const WAIT_STEP_MS = 50;

export async function consume(context: CommandContext, names: readonly string[], options: ConsumeOptions) {
  const { terminal, streams } = context;
  const { group: groupId, count = Infinity, format = DEFAULT_FORMAT } = options;
  const from = parsePosition(terminal, "--from", options.from ?? "start", Date.now());
  const follows = options.follow || (from === "end" && options.until === undefined);
  const until = follows ? null : parsePosition(terminal, "--until", options.until ?? "end", Date.now());
  const output = new Output(streams, options.json ? jsonPrinter : formatPrinter(format), count);
  if (groupId !== undefined && names.some((name) => name.includes(":"))) {
    throw new UsageError(["--group: the group assigns the partitions; name whole topics"]);
  }
  await withCluster(context, options, async (client) => {
    await refuseTimeAsOffset(client, names, "--from", from);
    await refuseTimeAsOffset(client, names, "--until", until);
    // JSON lines are for exact copies.
    if (options.decode || !(options.raw || options.json)) {
      output.decode = decoding(client, terminal, options.decode === true);
    }
    if (options.shareGroup !== undefined) {
      const member = new ShareMember(client, options.shareGroup, await topicsAndPartitions(client, names, "TOPIC"));
      await member.begin(from);
      return await consumeQueue(context, member, output, follows);
    }
    const leaders = client.leaders();
    const { clock } = leaders;
    const reader = new RecordReader(leaders, options.uncommitted ? "read_uncommitted" : "read_committed");
    const member = groupId === undefined
      ? null
      : new GroupMember({ client, reader, groupId, topics: await existingTopics(client, names), from, until });
    let signal: string | null = null;
    void context.nextStopSignal().then((name) => signal = name);
    if (member === null) await reader.assign(await topicsAndPartitions(client, names, "TOPIC"), from, until);
    const bar = new ProgressBar(terminal, clock, member === null ? Math.min(reader.remaining, count) : Infinity);
    const assignedByMs = follows ? Infinity : clock.monotonicMs() + client.timeoutMs;
    /** Waits for `printing`, and keeps sending heartbeats. Returns false if the output stays blocked after a signal. */
    const finishes = async (printing: Promise<unknown>) => {
      for (let stoppingMs = 0; !await finishesWithin(clock, WAIT_STEP_MS, printing);) {
        if (signal !== null && (stoppingMs += WAIT_STEP_MS) > 2 * PRINT_MS) return false;
        await member?.stayAlive();
      }
      return true;
    };
    try {
      while (signal === null && output.count < count) {
        await member?.keepUp();
        if (reader.ranges.length === 0) {
          if (clock.monotonicMs() > assignedByMs) {
            throw new CommandFailure(
              `group ${groupId} assigned no partition to this consumer; stop another member, or use another group`,
            );
          }
          await sleep(clock, UNASSIGNED_PAUSE_MS);
          continue;
        }
        const before = output.count;
        const printing = output.print(await reader.poll());
        if (!await finishes(printing)) break;
        if (!await printing) return;
        await member?.commit();
        if (!follows && reader.isDone) return;
        // In a pipe, the next program may be writing to the same terminal.
        if (terminal.errIsTerminal && streams.outIsFile()) {
          bar.advance(output.count - before, counted(output.count, "record"));
        }
      }
      if (signal !== null && !follows) throw new CommandFailure(`stopped by ${signal} before the end`);
    } finally {
      bar.end();
      await member?.leave();
    }
  });
  if (output.count > 0) return;
  if (options.failIfEmpty) throw new CommandFailure("no records");
  if (terminal.errIsTerminal && !follows) terminal.err("No records. --follow waits for new ones.\n");
}

/** An offset beyond all ends would mean the end. But one that is also a time of this century was meant as that time. */
async function refuseTimeAsOffset(
  client: ClusterClient,
  names: readonly string[],
  flag: string,
  position: Position | null,
): Promise<void> {
  const offset: number = Object(position).offset;
  const timeMs = [offset, offset * 1000].find((ms) => ms >= Date.UTC(2001, 0) && ms < Date.UTC(2100, 0));
  if (timeMs === undefined) return;
  const ends = await offsetsAt(client.leaders(), await topicsAndPartitions(client, names, "TOPIC"), LATEST);
  if (ends.some((end) => end >= offset)) return;
  throw new UsageError([`${flag}: no partition reaches offset ${offset}; for the time, write @${timeMs}`]);
}

/** Prints records until the queue has none to give, or with `follows` until a signal. */
async function consumeQueue(context: CommandContext, member: ShareMember, output: Output, follows: boolean) {
  let signal: string | null = null;
  let isRead = true;
  void context.nextStopSignal().then((name) => signal = name);
  const room = () => signal === null && isRead ? output.limit - output.count : 0;
  async function take(records: readonly ReadRecord[]): Promise<boolean> {
    const printing = output.print(records, Infinity);
    while (!await finishesWithin(systemClock, PRINT_MS, printing)) if (signal !== null) return false;
    return isRead = await printing;
  }
  try {
    while (room() > 0) if (!await member.poll({ room, take }) && !follows) break;
  } finally {
    await member.leave();
  }
  if (signal !== null && !follows) throw new CommandFailure(`stopped by ${signal} before the end`);
}

/** Prints up to `limit` records. */
class Output {
  count = 0;
  decode: Decode = (record) => record;

  constructor(private readonly streams: Streams, private readonly printer: Printer, readonly limit: number) {}

  /** Prints records for about `limitMs`, and leaves the rest to the next poll. Returns false if stdout is closed. */
  async print(records: Iterable<ReadRecord>, limitMs = PRINT_MS): Promise<boolean> {
    const pieces: Uint8Array[] = [];
    const endMs = performance.now() + limitMs;
    let bytes = 0;
    for (const record of records) {
      const decoded = this.decode(record);
      for (const piece of this.printer(decoded instanceof Promise ? await decoded : decoded)) {
        pieces.push(piece);
        bytes += piece.length;
      }
      if (++this.count === this.limit) break;
      if (bytes < WRITE_BYTES) continue;
      if (!await this.streams.write(concatenate(pieces.splice(0)))) return false;
      if (performance.now() > endMs) return true;
      bytes = 0;
    }
    return await this.streams.write(concatenate(pieces));
  }
}
