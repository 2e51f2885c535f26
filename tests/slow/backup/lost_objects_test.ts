/**
 * Each object of a small repository is missing, flipped or stale in turn. What every command then *says* is
 * compared with what a consumer *gets* from a restore.
 */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { dirname } from "node:path";
import { backupStateFile } from "../../../lib/backup/backup_state.ts";
import { promote } from "../../../lib/backup/standby/promotion.ts";
import { keepAlive } from "../../../lib/base/clock.ts";
import { CommandFailure } from "../../../lib/base/command_errors.ts";
import type { StaticSettings } from "../../../lib/config/broker_config.ts";
import { unfenced } from "../../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { fastClock, promotionOptions, type Site, Sites, textOf } from "../../support/backup/sites.ts";
import { archived, follow, pathsIn, tiered, untilLocalFrom, write } from "../../support/backup/support.ts";
import { isFullSize, sized } from "../../support/full_size.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

/** Of the sites' clocks. */
const SPEED = 5;
const TOPICS = ["t", "tiered"] as const;
const SETTINGS = { "remote.log.manager.task.interval.ms": 50, "backup.sweep.interval.ms": 1 };
const QUIET = {
  "remote.fetch.max.wait.ms": 600_000,
  "backup.interval.ms": 0,
  "backup.sweep.interval.ms": 1e9,
  "remote.log.manager.task.interval.ms": 1e9,
};

const FAULTS: Record<string, (path: string) => void> = {
  missing: (path) => Deno.removeSync(path),
  flipped(path) {
    const bytes = Deno.readFileSync(path);
    Deno.writeFileSync(
      path,
      bytes.length > 0 ? bytes.with(bytes.length >> 1, bytes[bytes.length >> 1] ^ 4) : Uint8Array.of(1),
    );
  },
  /** The object store answers with an earlier object of the same kind. */
  stale(path) {
    const others = pathsIn(dirname(path), /./).filter((other) => other !== path);
    const sameKind = others.filter((other) => other.split(".").at(-1) === path.split(".").at(-1));
    const earlier = (sameKind.length > 0 ? sameKind : others).at(0);
    Deno.writeFileSync(path, earlier ? Deno.readFileSync(earlier) : new Uint8Array(0));
  },
};

/** A repository with two timelines and every kind of object, and the folders that go with it. */
class History extends Sites {
  /** Each record is a letter. */
  readonly acknowledged: { topic: string; letter: string; atMs: number }[] = [];
  readonly saved = this.folder();
  oldSite = "";
  newSite = "";
  standbyFolder = "";
  /** Has not read the latest base backup, nor the incremental backups just before. */
  laggingStandby = "";
  /** The objects that only the latest base backup needs, and the incremental backups after that backup. */
  ofLatestBackup: string[] = [];
  lastIncrements: string[] = [];

  async make(): Promise<this> {
    const old = await this.serve(undefined, SETTINGS);
    await old.createTopic("t");
    await old.createTopic("tiered", tiered);
    await old.createTopic("purged");
    await write(old, "purged", "x", 2000);
    await this.#write(old, "ab");
    await admin("backup run", old);
    await untilLocalFrom(old, "tiered", 1);
    await admin(`restore ${this.store.url} --data ${this.folder()} --drill`);
    await this.#write(old, "c");
    this.oldSite = old.data;
    this.newSite = await this.standby();
    await admin(`promote --data ${this.newSite} --yes --wait 1m`);
    await old.stop();

    const site = await this.serve(this.newSite, { ...SETTINGS, "backup.sweep.interval.ms": 1e9 });
    await admin("backup run", site);
    await this.#write(site, "d");
    this.laggingStandby = await this.standby();
    await write(site, "purged", "y".repeat(5), 1e6);
    await admin("topics delete purged --purge --yes", site);
    await this.#write(site, "e");
    const before = this.objects(/./);
    await admin("backup run", site);
    const added = this.objects(/./).filter((path) => !before.includes(path));
    this.ofLatestBackup = added.filter((path) => !path.includes("/increments/"));
    for (const letter of "fg") await this.#write(site, letter);
    await site.stop();
    this.lastIncrements = this.objects(/increments/).filter((path) => !before.includes(path));
    this.standbyFolder = await this.standby();
    cpSync(this.store.path, this.saved, { recursive: true });
    return this;
  }

  async #write(site: Site, letters: string): Promise<void> {
    for (const topic of TOPICS) {
      await site.opened(topic);
      for (const letter of letters) {
        // One record is large, so that a flipped bit also hits records, and not only the header of an object.
        await write(site, topic, letter, topic === "t" && letter === "g" ? 200_000 : 1);
        this.acknowledged.push({ topic, letter, atMs: Date.now() });
      }
    }
    await archived(site);
  }

  reset(): void {
    for (const { name } of Deno.readDirSync(this.store.path)) {
      Deno.removeSync(`${this.store.path}/${name}`, { recursive: true });
    }
    cpSync(this.saved, this.store.path, { recursive: true });
  }

  copyOf(folder: string): string {
    const copy = this.folder();
    cpSync(folder, copy, { recursive: true, preserveTimestamps: true });
    return copy;
  }

  /** Starts the cluster that owns the repository, on a copy of its folder. */
  async startOwner(settings: StaticSettings): Promise<Site> {
    const folder = this.copyOf(this.newSite);
    const file = backupStateFile(realDisk, folder);
    await file.write(unfenced(realDisk), { ...(await file.readOrThrow())!, inode: undefined });
    const site = await this.start(folder, settings);
    await until(async () => (await ask("backup status", site)).json !== undefined, "the controller");
    return site;
  }

  /** Asserts that a restored folder serves all that was acknowledged before the stated time, except for the named gaps. */
  async assertServes(folder: string, { takenMs, lacks }: Report): Promise<void> {
    await using site = await this.start(folder, QUIET);
    for (const topic of TOPICS) {
      const written = this.acknowledged.filter((one) => one.topic === topic);
      const isNamed = (offset: number) =>
        lacks.gaps.some((gap) =>
          gap.topic === topic && gap.firstOffset <= offset && offset < (gap.endOffset ?? Infinity)
        );
      const promised = written.filter(({ atMs }, offset) => atMs < takenMs && !isNamed(offset));
      if (promised.length === 0) continue;
      const text = await textOf(site, topic, written.indexOf(promised[0]));
      assert.deepEqual(promised.filter(({ letter }) => !text.includes(letter)), [], `${topic} has ${text}`);
      assert.match(text, /^a?b?c?d?e?f?g?$/);
    }
  }
}

interface Report {
  readonly takenMs: number;
  readonly lacks: { readonly gaps: readonly { topic: string; firstOffset: number; endOffset: number | null }[] };
}

/**
 * Only the records can show that nothing lacks. The reported time may be that of the last incremental backup, which can
 * take a record before its producer gets the acknowledgement.
 */
const EVERYTHING: Report = { takenMs: Infinity, lacks: { gaps: [] } };

async function ask(command: string, site?: Site) {
  const { code, out, err } = await tryAdmin(`${command} --json`, site);
  return { isFine: code === 0, err, json: out === "" ? undefined : JSON.parse(out) };
}

/**
 * Restores, if need be with the flag, and checks the report. Resolves to that report if nothing lacks.
 * @param hasEverything whether the object store still has a copy of each record
 */
async function checkRestore(history: History, { hasEverything }: { hasEverything: boolean }) {
  const folder = history.folder();
  const command = `restore ${history.store.url} --data ${folder} --drill`;
  const plain = await ask(command);
  if (hasEverything) assert.ok(plain.isFine, plain.err);
  const forced = plain.isFine ? plain : await ask(`${command} --accept-data-loss`);
  if (forced.isFine) await history.assertServes(folder, hasEverything ? EVERYTHING : forced.json);
  else assert.match(forced.err, /no other backup has/);
  return plain.isFine ? plain.json as Report : undefined;
}

async function checkCommands(history: History, path: string): Promise<void> {
  const { url } = history.store;
  const isOnlyCopy = history.lastIncrements.includes(path) ||
    (/\/data\//.test(path) && !history.ofLatestBackup.includes(path));
  const restored = await checkRestore(history, { hasEverything: !isOnlyCopy });
  for (const command of ["status", "verify"]) {
    const { isFine, json } = await ask(`backup ${command} ${url}`);
    assert.equal(json.isComplete, restored !== undefined, command);
    if (isFine || restored) assert.equal(json.takenMs, restored?.takenMs, command);
  }

  // A new standby is healthy only if it has it all, apart from tiered records that it does not read.
  const fresh = history.folder();
  const isFollowing = (await tryAdmin(`standby ${url} --data ${fresh} --once`)).code === 0;
  if (restored) assert.ok(isFollowing);
  if (isFollowing && !restored) {
    assert.match((await ask(`promote --data ${fresh} --drill ${history.folder()}`)).err, /- tiered\/0 lacks/);
  }

  // The old site must not be told that it can go, if it has the only copy of something.
  const { json: diverged } = await ask(`diverged --data ${history.oldSite}`);
  const { json: { gaps = [] } } = await ask(`backup verify ${url}`);
  const isOnOldVolume = ({ topic, firstOffset }: Report["lacks"]["gaps"][0]) => topic === "t" && firstOffset < 3;
  if (gaps.some(isOnOldVolume)) assert.notDeepEqual(diverged.partitions, []);
  if (restored && !path.endsWith("1.done")) assert.deepEqual(diverged.partitions, []);

  const standby = history.copyOf(history.standbyFolder);
  const promoted = await ask(`promote --data ${standby} --wait 1ms --yes`);
  if (promoted.isFine) await history.assertServes(standby, EVERYTHING);
  else assert.match(promoted.err, /:\n(- tiered\/0 lacks.*\n)+Add/, "the standby has all but the tiered records");
}

/** The cluster may mend the object store, so a restore comes after its answers. */
async function checkCluster(history: History): Promise<void> {
  await using site = await history.startOwner(QUIET);
  const isFine = (await ask("backup status", site)).isFine ||
    !/backup: (?!holds)/.test((await tryAdmin("health", site)).out);
  if (isFine) await checkRestore(history, { hasEverything: true });
}

/** A promotion must not trust the objects that its standby has never read. */
async function checkLaggingStandby(history: History): Promise<void> {
  const standby = history.copyOf(history.laggingStandby);
  const promoted = await ask(`promote --data ${standby} --wait 1ms --yes`);
  if (promoted.isFine) await history.assertServes(standby, promoted.json);
  else assert.match(promoted.err, /--accept-data-loss/);
}

/** A switch from a running site either loses nothing, or leaves that site serving. */
async function checkSwitch(history: History, damage: () => void): Promise<void> {
  await using site = await history.startOwner({ ...QUIET, "backup.interval.ms": 1000 });
  // A site that is starting would notice the damage by itself.
  await archived(site);
  damage();
  const standby = history.copyOf(history.laggingStandby);
  const options = { ...promotionOptions(standby), clock: fastClock(SPEED), waitMs: SPEED * 30_000 };
  const report = await keepAlive(promote({ ...options, confirmed: "all" })).catch((error) => {
    if (!(error instanceof CommandFailure)) throw error;
  });
  if (report === undefined) {
    await site.opened("t");
    return await write(site, "t", "h");
  }
  assert.ok(report.isLossless);
  await site.broker.superseded;
  await history.assertServes(standby, EVERYTHING);
}

Deno.test("With an object of each kind missing, the commands report what restore recovers", async () => {
  await using history = await new History(SPEED).make();
  const kinds = [/\/backups\/.*json$/, /\/data\//, /\/increments\//, /promotions\/.*done$/];
  for (const path of kinds.map((kind) => history.objects(kind).at(-1)!)) {
    history.reset();
    FAULTS.missing(path);
    await checkCommands(history, path);
  }
});

Deno.test(
  sized("With any one object lost or damaged, no command reports more as restorable than restore recovers"),
  async (t) => {
    await using history = await new History(SPEED).make();
    const paths = history.objects(/./).filter((path) => !path.includes("/generations/"));
    const kinds = new Set(paths.map((path) => /\/(\w+)\/[^/]*?(\.[a-z]+)?$/.exec(path)!.slice(1).join("")));
    for (const kind of ["backups.json", "data", "increments", "pins.json", "promotions.done", "promotions.heartbeat"]) {
      assert.ok(kinds.has(kind), kind);
    }
    await follow(`${history.store.url} --data ${history.standbyFolder}`);
    for (const [turn, [name, fault]] of Object.entries(FAULTS).entries()) {
      await t.step(name, async () => {
        // Below the full size, each object has one of the faults.
        for (const path of paths.filter((_, at) => isFullSize || at % 3 === turn)) {
          try {
            for (const check of [checkCommands, checkCluster, checkLaggingStandby]) {
              history.reset();
              fault(path);
              await check(history, path);
            }
            history.reset();
            if (isFullSize) await checkSwitch(history, () => fault(path));
          } catch (cause) {
            throw new Error(`${path} is ${name}: ${cause}`, { cause });
          }
        }
      });
    }
  },
);

Deno.test("promote leaves a running site serving if the object of an earlier promotion cannot be read", async () => {
  await using history = await new History(SPEED).make();
  await using site = await history.startOwner(QUIET);
  const path = history.objects(/promotions.*heartbeat$/)[0];
  // The object is listed, but each read fails.
  Deno.removeSync(path);
  Deno.mkdirSync(path);
  const { isFine, err } = await ask(`promote --data ${history.laggingStandby} --wait 1ms --yes --accept-data-loss`);
  assert.equal(isFine, false);
  assert.match(err, /heartbeat is unavailable/);
  await site.opened("t");
  await write(site, "t", "h");
});
