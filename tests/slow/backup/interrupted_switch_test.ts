/**
 * A switch is interrupted at each of its requests to the object store, and then cancelled or repeated. One site must
 * serve.
 */

import assert from "node:assert/strict";
import { promote, type PromotionReport } from "../../../lib/backup/standby/promotion.ts";
import { keepAlive } from "../../../lib/base/clock.ts";
import { type Disk, DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { fastClock, promotionOptions, type Site, Sites, textOf } from "../../support/backup/sites.ts";
import { archived, follow, write } from "../../support/backup/support.ts";
import { batchOf } from "../../support/brokers/wire_broker.ts";
import { isFullSize, sized } from "../../support/full_size.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { intercept } from "../../support/volumes/intercept.ts";

/**
 * Of the clocks of both sites. The old site then cancels an attempt that has not been renewed for 6 s, and lists the attempts
 * every two minutes. No switch waits that long, so none may depend on that listing.
 */
const SPEED = 5;

/**
 * `killed` comes before the request. After `answer lost` the object store answers again, and after `cut off` it does
 * not.
 */
type Fault = "killed" | "answer lost" | "cut off";
type Sequel = "cancelled" | "repeated";

/** Two sites that switch back and forth. */
class Pair extends Sites {
  serving!: Site;
  other = "";
  /** All that has been acknowledged. */
  text = "";

  async begin(): Promise<this> {
    this.serving = await this.serve();
    await this.serving.createTopic("t");
    await this.#write();
    await archived(this.serving);
    this.other = await this.standby();
    return this;
  }

  async #write(): Promise<void> {
    await write(this.serving, "t", "a");
    this.text += "a";
  }

  /**
   * Promotes the standby, with a fault at one request. A request is named by its operation, the kind of its object, and the
   * number of writes before. Resolves to the names of the requests, and to whether the command has succeeded.
   */
  async promote(fault?: Fault, at?: string) {
    const requests = new Set<string>();
    let writes = 0;
    let lastStep = "answer";
    let isDown = false;
    let hasFailed = false;
    const call = async (operation: string, paths: string[], run: () => Promise<unknown>) => {
      const path = paths.findLast((one) => one.startsWith(this.store.path));
      const failure = new DiskError("io", operation, paths[0]);
      if (isDown && (fault === "killed" || path)) throw failure;
      if (!path || path.endsWith(".tmp") || !["list", "readFile", "open", "link", "rename"].includes(operation)) {
        return await run();
      }
      const [, folder, suffix] =
        /\/(backups|increments|promotions|data|generations)(?:\/.*?(\.[a-z]+)?)?$/.exec(path) ?? [];
      // Renewals come at any time, and would give the same request another name in each run.
      if (operation === "rename" && suffix === ".request") {
        const step = /"step": ?"(\w+)"/.exec(Deno.readTextFileSync(paths[0]))![1];
        if (step === lastStep) return await run();
        lastStep = step;
      }
      const name = `${writes} ${operation} ${folder}${suffix ?? ""}`;
      if (operation === "link" || operation === "rename") writes++;
      if (folder) requests.add(name);
      if (name !== at || hasFailed) return await run();
      hasFailed = true;
      isDown = fault !== "answer lost";
      if (fault !== "killed") await run().catch(() => {});
      throw failure;
    };
    const disk = intercept(
      realDisk,
      ({ name, args, proceed }) => call(name, args.filter((arg) => typeof arg === "string"), proceed),
    );
    const report = await this.#promoteOn(disk).catch((error) => {
      if (!hasFailed) throw error;
    });
    return { requests, hasFailed, report };
  }

  #promoteOn(disk: Disk): Promise<PromotionReport> {
    const options = { ...promotionOptions(this.other, disk), clock: fastClock(SPEED) };
    return keepAlive(promote({ ...options, waitMs: SPEED * 30_000, confirmed: "all" }));
  }

  /** Ends an interrupted switch. Resolves to the command's exit code, and to its report if the folder has taken over. */
  async settle(sequel: Sequel): Promise<{ code: number; report?: PromotionReport }> {
    if (sequel === "repeated") return { code: 0, report: await this.#promoteOn(realDisk) };
    const { code, out, err } = await tryAdmin(`promote --data ${this.other} --cancel --json`);
    const report = JSON.parse(out || assert.fail(err));
    return report.isCancelled ? { code } : { code, report };
  }

  /** Asserts that exactly one site serves, with all that was acknowledged, and makes the other a standby. */
  async assertOneServes(isSwitched: boolean, inFlight: Promise<number>): Promise<void> {
    if (isSwitched) {
      const old = this.serving;
      await old.broker.superseded;
      await old.stop();
      await assert.rejects(this.start(old.data), /another site/);
      this.serving = await this.start(this.other);
      this.other = old.data;
    } else await assert.rejects(this.start(this.other), /belongs to a standby/);
    const isAcknowledged = await inFlight === 0;
    const text = await textOf(this.serving);
    assert.ok(text === `${this.text}b` || (!isAcknowledged && text === this.text), `${text} after ${this.text}`);
    this.text = text;
    await this.#write();
    await archived(this.serving);
    await follow(`${this.store.url} --data ${this.other}`);
  }

  /** Sends a record that may wait in a frozen broker. Resolves to its error code. */
  send(): Promise<number> {
    return this.serving.produce("t", batchOf(["b"]), { timeoutMs: 1e7 }).then(({ errorCode }) => errorCode, () => -1);
  }
}

/** Returns the names of the requests of a switch that nothing disturbs. */
async function requestsOfSwitch(): Promise<string[]> {
  await using pair = await new Pair(SPEED).begin();
  const { requests, report } = await pair.promote();
  assert.ok(report?.isLossless);
  return [...requests];
}

const isWrite = (request: string) => / (link|rename) /.test(request);

/** Interrupts a promotion at each of these requests in turn. Adds what its sequel has said to `outcomes`. */
async function interruptAt(
  requests: readonly string[],
  fault: Parameters<Pair["promote"]>[0],
  sequel: Parameters<Pair["settle"]>[0],
  outcomes = new Set<string>(),
): Promise<void> {
  await using pair = await new Pair(SPEED).begin();
  for (const at of requests) {
    try {
      const first = await pair.promote(fault, at);
      const inFlight = pair.send();
      const { code, report } = first.report ? { code: undefined, report: first.report } : await pair.settle(sequel);
      if (report) assert.equal(report.isLossless, true);
      if (first.hasFailed) outcomes.add(`${sequel} ${code} ${report === undefined}`);
      await pair.assertOneServes(report !== undefined, inFlight);
    } catch (cause) {
      throw new Error(`${at}: ${cause}`, { cause });
    }
  }
}

Deno.test("Exactly one site serves after a promote that is killed at any write is cancelled", async () => {
  const writes = (await requestsOfSwitch()).filter(isWrite);
  assert.ok(writes.length > 2);
  await interruptAt(writes, "killed", "cancelled");
});

Deno.test(sized("Exactly one site serves after an interrupted promote is cancelled or repeated"), async (t) => {
  const all = await requestsOfSwitch();
  // Below the full size, the first read after a write stands for all reads up to the next write.
  const requests = all.filter((name, at) => isFullSize || isWrite(name) || isWrite(all[at - 1] ?? ""));
  const outcomes = new Set<string>();
  for (const fault of ["killed", "answer lost", "cut off"] as const) {
    for (const sequel of ["cancelled", "repeated"] as const) {
      if (!isFullSize && sequel !== (fault === "killed" ? "repeated" : "cancelled")) continue;
      await t.step(`${fault}, and then ${sequel}`, () => interruptAt(requests, fault, sequel, outcomes));
    }
  }
  for (const outcome of ["cancelled 0 true", "cancelled 1 false", "repeated 0 false"]) {
    assert.ok(outcomes.has(outcome), outcome);
  }
});

Deno.test("The old site resumes serving by itself if promote is killed just before it completes", async () => {
  await using pair = await new Pair(SPEED).begin();
  await pair.promote("killed", (await requestsOfSwitch()).find((name) => name.endsWith("link promotions.done")));
  assert.match((await tryAdmin(`standby ${pair.store.url} --data ${pair.other} --once`)).err, /--cancel/);
  const inFlight = pair.send();
  assert.equal(await inFlight, 0);
  await pair.assertOneServes(false, inFlight);
});
