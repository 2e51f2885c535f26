/**
 * `kaas dump-segment FILE...`: prints the batches of segment files in file order, and their records with
 * `--records`. A partition's last segment includes what is still in the write-ahead log. Read-only. Invalid bytes are reported with position and reason, and fail the command. A truncated last
 * batch does not, because a broker may still be writing it.
 */

import { basename, dirname, resolve } from "node:path";
import { Command } from "@commander-js/extra-typings";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { exactJson, type Int64 } from "../../lib/base/int64.ts";
import { SHARE_PREFIX } from "../../lib/partition_state.ts";
import { sizeInBytes } from "../../lib/protocol/records/batch.ts";
import { RecordsFault } from "../../lib/protocol/records/fault.ts";
import { type BatchRecord, recordsOf } from "../../lib/protocol/records/record.ts";
import { walkSegmentFile } from "../../lib/storage/inspection/segment_walk.ts";
import { walPatchesIn } from "../../lib/storage/inspection/survey.ts";
import type { Patch } from "../../lib/storage/wal/wal_replay.ts";
import { DiskError, ignoreDiskError } from "../../lib/volume/disk/disk.ts";
import { isDescriptor } from "../../lib/volume/disk/input_file.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import type { CommandContext, SetExitCode } from "../command_context.ts";
import { exitCode } from "../exit.ts";
import type { Terminal } from "../terminal.ts";
import { type BatchHeader, batchHeader } from "./batch_header.ts";
import { TransactionOutcomes } from "./transaction_outcomes.ts";

export function dumpSegmentCommand({ terminal, giveUp }: CommandContext, endWith: SetExitCode) {
  return new Command("dump-segment")
    .description("Print the batches of segment files, and their records with --records.")
    .argument("<FILE...>", ".log files of a partition; with several, the output includes file names")
    .option("--records", "print the records of each batch too")
    .option(
      "--committed",
      "leave out markers, and transactions that are not committed in the files; name those in order",
    )
    .option("--json", "print one JSON object per line instead of text")
    .action(async (paths, options) => {
      await giveUp("env", "net", "write");
      const dump = new Dump(terminal, options.json === true, options.records === true);
      const outcomes = options.committed ? new TransactionOutcomes() : null;
      const walPatches = await walPatchesOf(paths);
      // A transaction's marker follows its records, so the files are read twice.
      for (const path of outcomes ? paths.filter((path) => !isShareState(path)) : []) {
        await walk(path, walPatches, (bytes, position) => outcomes!.add(path, batchHeader(bytes, position)), () => {});
      }
      for (const path of paths) {
        if (paths.length > 1) dump.begin(path);
        const show = (bytes: Uint8Array, position: number): void => {
          if (outcomes?.isCommitted(path, batchHeader(bytes, position)) ?? true) dump.batch(bytes, position);
        };
        if (isShareState(path)) terminal.err(`skipped ${path}: it has the state of share groups\n`);
        else await walk(path, walPatches, show, (damage) => dump.damage(damage));
      }
      const open = outcomes?.openOffsets() ?? [];
      if (open.length > 0) {
        throw new CommandFailure(
          `left out ${counted(open.length, "transaction")} that these files do not end, from offset ${open[0]} on; ` +
            "name the following segments too",
        );
      }
      if (dump.failed) endWith(exitCode.failure);
    });
}

function isShareState(path: string): boolean {
  return basename(path).startsWith(SHARE_PREFIX);
}

/** Returns what write-ahead logs add to the files in the folders of `paths`, by absolute path. */
async function walPatchesOf(paths: readonly string[]): Promise<Map<string, readonly Patch[]>> {
  const all = new Map<string, readonly Patch[]>();
  for (const folder of new Set(paths.map((path) => dirname(resolve(path))))) {
    // A file on its own may lie in a folder that cannot be listed.
    const found = await walPatchesIn(realDisk, folder).catch(ignoreDiskError);
    for (const [name, patches] of found ?? []) all.set(resolve(folder, name), patches);
  }
  return all;
}

async function walk(
  path: string,
  walPatches: ReadonlyMap<string, readonly Patch[]>,
  onBatch: Dump["batch"],
  onDamage: Dump["damage"],
): Promise<void> {
  if (isDescriptor(path)) throw new CommandFailure(`cannot read ${path}: expected a regular file, not a pipe`);
  try {
    // The file need not be the last of its log, so it may have gaps anywhere.
    const range = { minOffset: 0, endOffset: Number.MAX_SAFE_INTEGER, patches: walPatches.get(resolve(path)) };
    await walkSegmentFile(
      realDisk,
      path,
      range,
      (bytes, start, position) => onBatch(bytes.subarray(start, start + sizeInBytes(bytes, start)), position),
      onDamage,
    );
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandFailure(`cannot read ${path}: ${error.kind}`);
  }
}

/** Longest key, value or header shown in text; JSON shows all of it. */
const SHOWN_BYTES = 120;
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

class Dump {
  failed = false;
  /** Added to each JSON object when several files are dumped. */
  #file: { readonly file?: string } = {};

  constructor(
    private readonly terminal: Terminal,
    private readonly json: boolean,
    private readonly withRecords: boolean,
  ) {}

  /** Starts the output for a file. */
  begin(path: string): void {
    if (this.json) this.#file = { file: path };
    else this.terminal.out(`${path}:\n`);
  }

  batch(bytes: Uint8Array, position: number): void {
    const facts = batchHeader(bytes, position);
    const records = this.withRecords ? recordsOf(bytes) : [];
    const fault = records instanceof RecordsFault ? records.message : null;
    if (fault !== null) this.failed = true;
    const list = records instanceof RecordsFault ? [] : records;
    if (this.json) {
      const contents = fault !== null ? { fault } : this.withRecords ? { records: list.map(recordJson) } : {};
      this.terminal.out(`${exactJson({ ...this.#file, ...facts, ...contents })}\n`);
      return;
    }
    this.terminal.out(`${batchLine(facts)}\n`);
    if (fault !== null) this.terminal.out(`  records cannot be read: ${fault}\n`);
    for (const record of list) this.terminal.out(`  ${recordLine(record)}\n`);
  }

  damage(damage: { position: number; bytes: number; kind: string; reason: string }): void {
    if (damage.kind !== "tail") this.failed = true;
    const { position, bytes, kind, reason } = damage;
    if (this.json) {
      this.terminal.out(`${JSON.stringify({ ...this.#file, position, sizeBytes: bytes, damage: kind, reason })}\n`);
    } else this.terminal.out(`position ${position}  ${bytes} bytes are not a valid batch (${kind}): ${reason}\n`);
  }
}

function batchLine(facts: BatchHeader): string {
  const words = [
    `position ${facts.position}`,
    `offsets ${facts.baseOffset}–${facts.lastOffset}`,
    `${facts.recordsCount} records`,
    `${facts.sizeBytes} bytes`,
    `epoch ${facts.leaderEpoch}`,
    `${facts.timestampType} ${timeText(facts.baseTimestamp)} to ${timeText(facts.maxTimestamp)}`,
    facts.compression,
  ];
  if (facts.producerId >= 0) {
    words.push(`producer ${facts.producerId} epoch ${facts.producerEpoch} sequence ${facts.baseSequence}`);
  }
  if (facts.isTransactional) words.push("transactional");
  if (facts.isControl) words.push(facts.marker === null ? "control" : `${facts.marker} marker`);
  if (facts.hasDeleteHorizon) words.push("delete horizon");
  return words.join("  ");
}

function timeText(ms: Int64): string {
  if (ms < 0) return String(ms);
  const time = new Date(Number(ms));
  return Number.isNaN(time.getTime()) ? `${ms} ms` : time.toISOString();
}

function recordLine({ offset, timestamp, key, value, headers }: BatchRecord): string {
  const shown = headers.map((header) => `${JSON.stringify(header.key)}: ${bytesText(header.value)}`);
  return `offset ${offset}  ${timeText(timestamp)}  key ${bytesText(key)}  value ${bytesText(value)}` +
    (shown.length === 0 ? "" : `  headers {${shown.join(", ")}}`);
}

/** Formats bytes as quoted text if they are valid UTF-8, otherwise as hex. Truncates long values. */
function bytesText(bytes: Uint8Array | null): string {
  if (bytes === null) return "null";
  const shown = bytes.subarray(0, SHOWN_BYTES);
  const rest = bytes.length > SHOWN_BYTES ? `… (${bytes.length} bytes)` : "";
  const text = textOf(bytes);
  if (text !== null) return JSON.stringify(rest === "" ? text : text.slice(0, SHOWN_BYTES)) + rest;
  return `0x${Array.from(shown, (byte) => byte.toString(16).padStart(2, "0")).join("")}${rest}`;
}

function textOf(bytes: Uint8Array): string | null {
  try {
    return utf8.decode(bytes);
  } catch {
    return null;
  }
}

function recordJson({ offset, timestamp, key, value, headers }: BatchRecord): unknown {
  return {
    offset,
    timestamp,
    key: bytesJson(key),
    value: bytesJson(value),
    headers: headers.map((header) => ({ key: header.key, value: bytesJson(header.value) })),
  };
}

/** Returns valid UTF-8 as a string, and other bytes as `{"base64": …}`. */
function bytesJson(bytes: Uint8Array | null): unknown {
  if (bytes === null) return null;
  const text = textOf(bytes);
  return text ?? { base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")) };
}
