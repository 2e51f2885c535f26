/** One real broker whose files a test removes, damages and puts back, and what its users then see. */

import assert from "node:assert/strict";
import { copyFileSync, globSync, renameSync, statSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { nextOffset } from "../../../lib/protocol/records/batch.ts";
import { batchesOf, fetchedRecords, WireClient } from "../brokers/wire_broker.ts";
import { RawClient } from "../clients/raw_client.ts";
import { emptyWal } from "../volumes/empty_wal.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { adminText, tryAdmin } from "./admin.ts";
import { type BrokerOptions, type BrokerProcess, startBroker, until } from "./broker_process.ts";
import { run } from "./command_line.ts";

/** A segment holds two of the batches that {@link LossyBroker.write} appends. */
export const TWO_PER_SEGMENT = { "segment.bytes": "400" };

const errorNames = new Map<number, string>(Object.entries(ErrorCode).map(([name, code]) => [code, name]));

export class LossyBroker implements AsyncDisposable {
  /** Whether a kill leaves the newest records in the write-ahead log, and not in their segments. */
  keepsWal = false;
  readonly #shelf = temporaryFolder();
  #copies = 0;

  private constructor(readonly process: BrokerProcess, readonly wire: WireClient) {}

  static async start(options: BrokerOptions = {}): Promise<LossyBroker> {
    const settings = { "broker.session.timeout.ms": "6s", "log.retention.ms": "-1", ...options.settings };
    const process = await startBroker({ ...options, settings, flags: ["--node-id", "0"] });
    return new LossyBroker(process, new WireClient(await RawClient.connect(process.port)));
  }

  /** The folder of `t/0`, which is the partition that all methods use by default. */
  get folder(): string {
    return `${this.process.dataFolder}/t/0`;
  }

  /** Stops the broker, lets `act` change its files, and starts it again. */
  async restart(stop: "kill" | "terminate", act: () => unknown = () => {}): Promise<void> {
    await this.process[stop]();
    if (stop === "kill" && !this.keepsWal) await emptyWal(this.process.dataFolder);
    await act();
    await this.process.restart();
    this.wire.client.close();
    this.wire.client = await RawClient.connect(this.process.port);
  }

  /** Runs a command, which must succeed, and returns its output. */
  async says(line: string): Promise<string> {
    const { code, out, err } = await run([
      ...line.split(" "),
      "--bootstrap",
      this.process.bootstrap,
      "--timeout",
      "60",
    ]);
    assert.equal(code, 0, `${line}: ${out}${err}`);
    return out;
  }

  /** Appends a batch for each letter, which is its key and, padded, its value. Resolves to the last offset. */
  async write(letters: string, { partition = 0, bytes = 100 } = {}): Promise<number> {
    let offset = -1;
    await this.wire.opened("t", partition);
    for (const key of letters) {
      offset = await this.wire.append("t", { records: [{ key, value: key.padEnd(bytes) }] }, { partition });
    }
    return offset;
  }

  /** Returns the paths of the segments that have bytes, oldest first. */
  segments(partition = 0): string[] {
    return globSync(`${this.process.dataFolder}/t/${partition}/*.log`).sort()
      .filter((path) => statSync(path, { throwIfNoEntry: false })?.size);
  }

  /** Returns the paths of the files that were set aside. */
  setAside(): string[] {
    return globSync(`${this.folder}/*.log.cut-*`).sort();
  }

  /** Copies a file out of the data folder, and returns the copy's path. */
  copy(path: string): string {
    const copy = `${this.#shelf.path}/${this.#copies++}.log`;
    copyFileSync(path, copy);
    return copy;
  }

  /**
   * Waits until a consumer gets these letters from an offset on, and then reaches the end or gets `error`.
   * Fails at once if it gets any other record meanwhile.
   */
  async serves(letters: string, { from = 0, error = "NONE", topic = "t" } = {}): Promise<void> {
    await this.#until(`${letters}, then ${error}`, async () => {
      let got = "";
      for (let offset = from;;) {
        const { errorCode, records, highWatermark } = await this.wire.fetch(topic, offset);
        const fetched = fetchedRecords(records).filter((record) => record.offset >= offset);
        got += fetched.map(({ value }) => value ? new TextDecoder().decode(value).trim() : "-").join("");
        assert.ok(letters.startsWith(got), `expected ${letters}, but a consumer got ${got}`);
        const next = endOf(records) ?? offset;
        if (next > offset) offset = next;
        else if (errorCode === ErrorCode.NONE && offset < highWatermark) return `${got}, then nothing at ${offset}`;
        else return `${got}, then ${errorNames.get(errorCode)}`;
      }
    });
  }

  /** Waits until `kaas health` fails with this problem or, for null, succeeds. */
  reports(problem: RegExp | null): Promise<void> {
    return this.#until(problem ?? /^0 /, async () => {
      const { code, out } = await tryAdmin("health", this.process);
      // A busy machine makes the volume slow, which has nothing to do with a loss.
      const problems = out.split("\n").filter((line) => line.startsWith("  - broker"));
      const isOnlySlow = code === 1 && problems.length > 0 && problems.every((line) => line.includes(" is slow: "));
      if (code !== 0 && !isOnlySlow) return `${code} ${out}`;
      return problem === null ? `0 ${out}` : "healthy";
    });
  }

  /** Waits until `kaas repair` shows this, without consenting. */
  repairShows(text: RegExp): Promise<void> {
    return this.#until(text, async () => (await tryAdmin(["repair", "--data", this.process.dataFolder])).out);
  }

  /** Accepts the loss, once `kaas repair` shows it like this. */
  async accept(text: RegExp): Promise<void> {
    await this.repairShows(text);
    await adminText(["repair", "--yes", "--data", this.process.dataFolder]);
  }

  /** Waits until neither `kaas health` nor `kaas repair` has anything to report. */
  async isWhole(): Promise<void> {
    await this.reports(null);
    await this.repairShows(/^Nothing needs a repair/);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.wire.client.close();
    await this.process.stop();
    this.#shelf.remove();
  }

  async #until(expected: string | RegExp, look: () => Promise<string>): Promise<void> {
    let seen = "";
    const isThere = async () => {
      seen = await look();
      return typeof expected === "string" ? seen === expected : expected.test(seen);
    };
    await until(isThere, `"${expected}"`, 30_000).catch((cause) => {
      throw new Error(`${cause.message}\nLast seen: ${seen}\n${this.process.logs().slice(-3000)}`, { cause });
    });
  }
}

/** Puts a copy in place as the guide says: under another name first. */
export function putBack(copy: string, path: string): void {
  copyFileSync(copy, `${path}.part`);
  renameSync(`${path}.part`, path);
}

/** Returns the offset after the last batch, which may have no records. */
function endOf(records: Uint8Array | null): number | undefined {
  const last = batchesOf(records).at(-1);
  return last && nextOffset(last, 0);
}
