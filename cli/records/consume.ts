/** Implements `kaas consume`. A group's offsets are committed only after their records were written to the output. */

import { shortList } from "../../lib/admin/operations/changes/plan.ts";
import { existingTopics } from "../../lib/admin/operations/partitions.ts";
import { addJsonLine } from "../../lib/admin/records/json_lines.ts";
import { Selection } from "../../lib/admin/records/selection.ts";
import { RegistryClient } from "../../lib/admin/schemas/client.ts";
import { RecordDecoder } from "../../lib/admin/schemas/record_decoder.ts";
import { finishesWithin, sleep, systemClock } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { ErrorCode } from "../../lib/base/errors.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../lib/network/client/offsets.ts";
import type { Position, Range, ReadRecord } from "../../lib/network/client/record_reader.ts";
import { partitionKey } from "../../lib/partition_state.ts";
import { type ConnectedOptions, withCluster } from "../admin/cluster_options.ts";
import { topicsAndPartitions } from "../admin/topic_arguments.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import type { Terminal } from "../terminal.ts";
import { DEFAULT_FORMAT, escaping, formatPrinter, type Printer } from "./format.ts";
import { GroupMember } from "./group_member.ts";
import { Output, type Prepare, PRINT_MS } from "./output.ts";
import { parsePosition } from "./position.ts";
import { decoding, marking } from "./schemas.ts";
import { ShareMember } from "./share_member.ts";

export interface ConsumeOptions extends ConnectedOptions {
  readonly from?: string | undefined;
  readonly until?: string | undefined;
  readonly follow?: true | undefined;
  /** In seconds. */
  readonly wait?: number | undefined;
  readonly filter?: string | undefined;
  readonly count?: number | undefined;
  readonly group?: string | undefined;
  readonly shareGroup?: string | undefined;
  readonly format?: string | undefined;
  readonly nested?: true | undefined;
  readonly decode?: true | undefined;
  readonly raw?: true | undefined;
  readonly uncommitted?: true | undefined;
  readonly failIfEmpty?: true | undefined;
}

const PARTITION_BYTES = 4 * 1024 * 1024;
const UNASSIGNED_PAUSE_MS = 200;
/** After a stop signal, blocked output gets this time to finish. */
const STOPPING_MS = 2 * PRINT_MS;
const WAIT_STEP_MS = 50;

export async function consume(context: CommandContext, names: readonly string[], options: ConsumeOptions) {
  const { terminal, streams } = context;
  const { group: groupId, count = Infinity } = options;
  let from = parsePosition(terminal, "--from", options.from ?? "start", Date.now());
  const follows = options.follow || options.wait !== undefined || (from === "end" && options.until === undefined);
  const until = follows ? null : parsePosition(terminal, "--until", options.until ?? "end", Date.now());
  const isInGroup = groupId !== undefined || options.shareGroup !== undefined;
  const filtering = options.filter === undefined ? undefined : await import("./filter_flag.ts");
  const expression = filtering?.parseFilter(options.filter!, terminal);
  const output = new Output(streams, printerOf(options, terminal), count);
  if (groupId !== undefined && names.some((name) => name.includes(":"))) {
    throw new UsageError(["--group: the group assigns the partitions; name whole topics"]);
  }
  if (isInGroup && count === Infinity && streams.outIsPipe()) {
    throw new UsageError([
      "the group would pass records that the next program may never read, as with head; give --count with as many as " +
      "it reads, or a large number if it reads all",
    ]);
  }
  if (follows && options.failIfEmpty && options.timeout !== undefined && options.wait === undefined) {
    throw new UsageError(["--timeout: limits each response of a broker; to limit the time for records, give --wait"]);
  }
  await withCluster(context, options, async (client) => {
    client.waitsForStorage = true;
    const isOver = deadlineOf(options);
    // All records of a topic that appears later are new.
    if (options.wait !== undefined && await awaitTopics(client, names, isOver) && from === "end") from = "start";
    await refuseTimeAsOffset(client, names, "--from", from);
    await refuseTimeAsOffset(client, names, "--until", until);
    const decoder = new RecordDecoder(RegistryClient.of(client), systemClock);
    const selection = new Selection(client, decoder, {
      // A group's offset cannot skip some records and keep others, so there a time is only a position.
      ...!isInGroup && { from, until },
      filter: expression,
      includesUncommitted: options.uncommitted,
      keepsAllHeaders: true,
    });
    const filter = filtering && new filtering.FilterFlag(selection, terminal, options.decode === true);
    const shown = presentation(decoder, terminal, options);
    output.prepare = filter
      ? async (record) => await filter.matches(record) ? shown(record) : null
      : (record) => selection.isInPeriod(record) ? shown(record) : null;
    if (options.shareGroup !== undefined) {
      const member = new ShareMember(client, options.shareGroup, await topicsAndPartitions(client, names, "TOPIC"));
      await member.begin(from);
      return await consumeQueue(context, member, output, follows, isOver);
    }
    const { clock } = selection.leaders;
    const reader = selection.reader(PARTITION_BYTES);
    const member = groupId === undefined
      ? null
      : new GroupMember({ client, reader, groupId, topics: await existingTopics(client, names), from, until });
    let signal: string | null = null;
    void context.nextStopSignal().then((name) => signal = name);
    if (member === null) await selection.assign(reader, await topicsAndPartitions(client, names, "TOPIC"));
    const toRead = Math.min(reader.remaining, selection.takesAll ? count : Infinity);
    const bar = new ProgressBar(terminal, clock, member === null ? toRead : Infinity);
    const assignedByMs = follows ? Infinity : clock.monotonicMs() + client.timeoutMs;
    /** Waits for `printing`, and keeps sending heartbeats. Returns false if the output stays blocked after a signal. */
    const finishes = async (printing: Promise<unknown>) => {
      for (let stoppingMs = 0; !await finishesWithin(clock, WAIT_STEP_MS, printing);) {
        if (signal !== null && (stoppingMs += WAIT_STEP_MS) > STOPPING_MS) return false;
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
          if (isOver()) return;
          await sleep(clock, UNASSIGNED_PAUSE_MS);
          continue;
        }
        const before = output.seen;
        const printing = output.print(await reader.poll());
        if (!await finishes(printing)) break;
        if (!await printing) return;
        await member?.commit();
        if (follows ? isOver() : reader.isDone) return;
        // In a pipe, the next program may be writing to the same terminal.
        if (terminal.errIsTerminal && streams.outIsFile()) {
          bar.advance(output.seen - before, counted(output.count, "record"));
        }
      }
      if (signal !== null && !follows) throw new CommandFailure(`stopped by ${signal} before the end`);
    } finally {
      bar.end();
      filter?.report();
      if (output.count < count) reportHeldBack(terminal, reader.ranges);
      await member?.leave();
    }
  });
  if (output.count > 0) return;
  if (options.failIfEmpty) throw new CommandFailure("no records");
  if (terminal.errIsTerminal && !follows) terminal.err("No records. --follow waits for new ones.\n");
}

/** Returns a function that tells whether the time of `--wait` has passed. */
function deadlineOf({ wait = Infinity }: ConsumeOptions): () => boolean {
  const endMs = systemClock.monotonicMs() + 1000 * wait;
  return () => systemClock.monotonicMs() >= endMs;
}

/** Waits until the topics exist, or the time is over. Returns whether all of them were missing at first. */
async function awaitTopics(client: ClusterClient, names: readonly string[], isOver: () => boolean): Promise<boolean> {
  const wanted = [...new Set(names.map((name) => name.split(":")[0]))];
  const countMissing = async (): Promise<number> =>
    (await client.metadata(wanted)).topics.filter(({ errorCode }) => errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
      .length;
  const atFirst = await countMissing();
  for (let missing = atFirst; missing > 0 && !isOver(); missing = await countMissing()) {
    await sleep(systemClock, UNASSIGNED_PAUSE_MS);
  }
  return atFirst === wanted.length;
}

/** Without this note, an export or a search would look complete. */
function reportHeldBack(terminal: Terminal, ranges: readonly Readonly<Range>[]): void {
  const held = ranges.filter(({ heldBack }) => heldBack);
  if (held.length === 0) return;
  const total = counted(held.reduce((sum, { heldBack }) => sum + heldBack!, 0), "record");
  terminal.err(
    `Note that an open transaction holds back up to ${total} of ${shortList(held.map(partitionKey)).join(", ")}. ` +
      "See kaas transactions list, or read them with --uncommitted.\n",
  );
}

function printerOf({ json, nested, raw, format = DEFAULT_FORMAT }: ConsumeOptions, terminal: Terminal): Printer {
  const isEscaping = terminal.outIsTerminal && !raw;
  if (!json && !nested) return formatPrinter(format, isEscaping);
  const printer: Printer = (record, out) => addJsonLine(record, out, nested);
  return isEscaping ? escaping(printer) : printer;
}

/** Decodes a record, or marks it with its schemas. */
function presentation(
  decoder: RecordDecoder,
  terminal: Terminal,
  { decode, raw, json, nested }: ConsumeOptions,
): Prepare {
  // JSON lines are for exact copies.
  const isForLines = Boolean(json || nested);
  const undecoded: Prepare = isForLines ? marking(decoder, terminal) : (record) => record;
  const isDecoded = decode || !(raw || isForLines);
  return isDecoded ? decoding(decoder, terminal, { isStrict: decode === true, isForLines }) : undecoded;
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
  const time = timeMs ? `@${timeMs}` : /^(20\d\d)(0\d|1[0-2])([0-3]\d)$/.exec(`${offset}`)?.slice(1).join("-");
  if (time === undefined) return;
  const ends = await offsetsAt(client.leaders(), await topicsAndPartitions(client, names, "TOPIC"), LATEST);
  if (ends.some((end) => end >= offset)) return;
  throw new UsageError([`${flag}: no partition reaches offset ${offset}; for the time, write ${time}`]);
}

/** Prints records until the queue has none to give, or with `follows` until a signal or the deadline. */
async function consumeQueue(
  context: CommandContext,
  member: ShareMember,
  output: Output,
  follows: boolean,
  isOver: () => boolean,
) {
  let signal: string | null = null;
  let isRead = true;
  void context.nextStopSignal().then((name) => signal = name);
  const room = () => signal === null && isRead ? output.limit - output.count : 0;
  async function take(records: Iterable<ReadRecord>): Promise<boolean> {
    const printing = output.print(records, Infinity);
    while (!await finishesWithin(systemClock, PRINT_MS, printing)) if (signal !== null) return false;
    return isRead = await printing;
  }
  try {
    while (room() > 0) if ((!await member.poll({ room, take }) && !follows) || isOver()) break;
  } finally {
    await member.leave();
  }
  if (signal !== null && !follows) throw new CommandFailure(`stopped by ${signal} before the end`);
}
