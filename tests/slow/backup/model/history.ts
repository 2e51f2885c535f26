/**
 * A cluster's life, as people and accidents shape it, beside a model of what must be recoverable. The steps use only
 * commands, requests and files. The seed chooses the steps; the broker's own timers race with them.
 */

import assert from "node:assert/strict";
import { cpSync, statSync } from "node:fs";
import { basename } from "node:path";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { StaticSettings } from "../../../../lib/config/broker_config.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { S3_FAILURES, S3Mock } from "../../../support/backup/s3_mock.ts";
import { archived, pathsIn } from "../../../support/backup/support.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";
import { admin, tryAdmin } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { Site } from "./site.ts";
import { assertHolds, type TopicModel } from "./topic_model.ts";

const DAY_MS = 86_400_000;
const MAX_TOPICS = 4;
/** So many of the newest base backups are always kept; see `docs/reference/backups.md`. */
const NEWEST_KEPT = 10;

const CONFIGS: Record<TopicModel["kind"], Record<string, string>> = {
  plain: {},
  tiered: { "remote.storage.enable": "true", "local.retention.bytes": "1" },
  compacted: { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" },
};

/** The settings of a drill, which only serves. */
const IDLE = {
  "backup.interval.ms": 0,
  "backup.sweep.interval.ms": DAY_MS,
  "remote.log.manager.task.interval.ms": DAY_MS,
};

/** A snapshot or a backup. */
interface Moment {
  readonly id: string;
  readonly topics: readonly TopicModel[];
}

interface Backup extends Moment {
  readonly url: string;
}

export class History implements AsyncDisposable {
  readonly random: SeededRandom;
  readonly #root = temporaryFolder();
  readonly #keepsBackups: boolean;
  #names = 0;
  #hasOwnBackup = false;
  #site!: Site;
  #folder = this.#newFolder();
  #store = this.#newFolder();
  #topics: TopicModel[] = [];
  #deleted: TopicModel[] = [];
  #snapshots: Moment[] = [];
  /** Oldest first. */
  #backups: Backup[] = [];
  /** Incremental backups, whose IDs are their times. */
  #points: Backup[] = [];
  #standby = this.#newFolder();

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.#keepsBackups = seed % 2 === 0;
  }

  async begin(): Promise<void> {
    await this.#start();
    for (const kind of ["plain", "tiered", "compacted"] as const) await this.#create(kind);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#site.crash();
    this.#root[Symbol.dispose]();
  }

  async write(topic = this.random.pick(this.#topics)): Promise<void> {
    for (let batches = 2 + this.random.below(5); batches > 0; batches--) {
      const records = [0, 1].map(() => ({ key: `k${this.random.below(6)}`, value: this.#newName().padEnd(40, ".") }));
      // Only a static setting protects records of this age.
      const batch = buildBatch({ records, timestamp: Date.now() - 30 * DAY_MS });
      await until(async () => {
        const { errorCode, baseOffset } = await this.#site.wire.produce(topic.name, batch, { timeoutMs: 600_000 });
        if (errorCode === ErrorCode.NONE) {
          topic.records.push(...records.map((one, at) => ({ offset: baseOffset + at, ...one })));
        }
        return errorCode === ErrorCode.NONE;
      }, `a write to ${topic.name}`);
    }
  }

  /** The model believes the producer: if the commit succeeds, all its records must be there. */
  async transact({ losesVolume = false } = {}): Promise<void> {
    const topics = this.#topics.filter(({ kind }) => kind !== "compacted");
    if (topics.length === 0) return;
    const servers = {
      clock: steadyClock,
      at: () => this.#site.wire.client,
      topicIdOf: () => this.#site.wire.topicId(""),
    };
    const producer = new TransactionalClient(servers, this.#newName(), this.random.pick([1, 2] as const));
    await until(async () => await producer.init({ timeoutMs: 600_000 }) === ErrorCode.NONE, "a producer ID");
    const send = async ({ name }: TopicModel) => {
      const record = { offset: (await this.#site.wire.listOffset(name, -1)).offset, key: "", value: this.#newName() };
      if (producer.protocol === 1) await producer.add(name, [0]);
      assert.equal(await producer.produce(name, 0, [record.value]), ErrorCode.NONE);
      return { name, record };
    };
    const debit = await send(this.random.pick(topics));
    if (losesVolume || this.random.chance(0.5)) await this.backUp();
    const credit = await send(this.random.pick(topics));
    if (losesVolume) await this.restore();
    const commits = losesVolume || this.random.chance(0.5);
    let outcome: number = ErrorCode.NONE;
    await until(
      async () => (outcome = await producer.end(commits)) !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
      "the end",
    );
    if (!commits || outcome !== ErrorCode.NONE) return;
    for (const { name, record } of [debit, credit]) this.#topics.find((one) => one.name === name)!.records.push(record);
  }

  transactAcrossRestore(): Promise<void> {
    return this.transact({ losesVolume: true });
  }

  compact(): Promise<void> {
    return this.#site.internals.maintainLogs();
  }

  async expire(): Promise<void> {
    const topic = this.random.pick(this.#topics);
    if (topic.kind === "compacted") return;
    if (this.random.chance(0.5)) {
      topic.startOffset = Math.max(topic.startOffset, this.random.pick(topic.records).offset);
      return await this.#site.wire.deleteRecords(topic.name, topic.startOffset);
    }
    await this.#admin(`configs alter --topic ${topic.name} --set retention.bytes=500 --yes`);
    await this.#site.internals.maintainLogs();
    await this.#admin(`configs alter --topic ${topic.name} --set retention.bytes=-1`);
    topic.startOffset = (await this.#site.wire.listOffset(topic.name, -2)).offset;
  }

  /** An erased record is never served again, so it leaves every copy of its topic in the model. */
  async erase(): Promise<void> {
    for (const { name, records, startOffset } of this.#topics.filter(({ kind }) => kind !== "compacted")) {
      const served = records.filter(({ offset }) => offset >= startOffset);
      if (served.length < 2) continue;
      const { offset, value } = this.random.pick(served);
      await this.#admin(`erase ${name}:0 --offset ${offset} --yes`);
      const copies = [...this.#snapshots, ...this.#backups, ...this.#points].flatMap(({ topics }) => topics);
      for (const copy of [...this.#topics, ...copies].filter((one) => one.name === name)) {
        copy.records = copy.records.filter((one) => one.value !== value);
      }
    }
  }

  async tier(): Promise<void> {
    await this.backUp();
    for (const { name } of this.#topics.filter(({ kind }) => kind === "tiered")) {
      // The last segment with records may stay.
      await until(() => this.#files(name, /\.log$/).length <= 2, `${name} to be tiered`);
    }
  }

  async snapshot(): Promise<void> {
    if (this.#snapshots.length > 1) await this.#admin(`snapshots delete ${this.#snapshots.shift()!.id} --yes`);
    this.#snapshots.push({ id: (await this.#admin("snapshots create")).id, topics: structuredClone(this.#topics) });
  }

  async clone(): Promise<void> {
    if (this.#topics.length >= MAX_TOPICS) await this.purge();
    const snapshot = this.random.pick([undefined, ...this.#snapshots]);
    const source = this.random.pick(snapshot?.topics ?? this.#topics);
    const name = this.#newName();
    await this.#admin(`topics clone ${source.name} ${name}${snapshot ? ` --snapshot ${snapshot.id}` : ""}`);
    this.#topics.push({ ...structuredClone(source), name });
  }

  async delete(): Promise<void> {
    const [topic] = this.#topics.splice(this.random.below(this.#topics.length), 1);
    await this.#admin(`topics delete ${topic.name} --yes`);
    this.#deleted.push(topic);
    if (!this.#topics.some(({ kind }) => kind === topic.kind)) await this.#create(topic.kind);
  }

  async undelete(): Promise<void> {
    if (this.#deleted.length === 0) await this.delete();
    this.#topics.push(this.#deleted.shift()!);
    await this.#admin(`topics undelete ${this.#topics.at(-1)!.name}`);
  }

  async purge(): Promise<void> {
    await this.delete();
    await this.#admin(`topics delete ${this.#deleted.shift()!.name} --purge --yes`);
  }

  async backUp(): Promise<void> {
    const { id } = await this.#admin("backup run");
    const { url } = JSON.parse((await tryAdmin("backup status --json", this.#site)).out);
    this.#hasOwnBackup = true;
    const earlier = this.#keepsBackups ? this.#backups.filter((one) => one.id !== id).slice(-1) : [];
    this.#backups = [...earlier, { id, url, topics: structuredClone(this.#topics) }];
  }

  async archive(): Promise<void> {
    await this.write();
    if (!this.#keepsBackups) return await this.backUp();
    await this.#ensureBackup();
    const id = await archived(this.#site);
    const point = { id, url: this.#backups.at(-1)!.url, topics: structuredClone(this.#topics) };
    this.#points = [...this.#points.slice(-1), point];
  }

  async follow(): Promise<void> {
    await this.#ensureBackup();
    const command = `standby ${this.#backups.at(-1)!.url} --data ${this.#standby} --once --accept-data-loss --yes`;
    // A backup may expire while the standby reads that backup.
    await until(async () => (await tryAdmin(command)).code === 0, "the standby");
  }

  /** The standby may be far behind. */
  async failOver({ isPlanned = false } = {}): Promise<void> {
    if (pathsIn(this.#standby, /standby.json$/).length === 0) await this.follow();
    await (isPlanned ? this.write() : this.archive().then(() => this.#site.crash()));
    await admin(`promote --data ${this.#standby} --yes --wait ${isPlanned ? "1m" : "1ms"}`);
    await (isPlanned ? this.#site.stop() : Deno.remove(this.#folder, { recursive: true }));
    [this.#folder, this.#standby] = [this.#standby, this.#folder];
    await this.#start();
    await this.#goOnWith(this.#topics);
  }

  async switchOver(): Promise<void> {
    await this.failOver({ isPlanned: true });
    // After a clone, the switch makes a base backup. With a retention of 0, the model's own backup then expires.
    if (!this.#keepsBackups) await this.backUp();
  }

  /** Resolves when two more garbage collections have run from start to end. */
  async collectGarbage(folder = this.#folder): Promise<void> {
    const seen = new Set<number>();
    const sweptMs = () => JSON.parse(Deno.readTextFileSync(`${folder}/__cluster/backup/state.json`)).sweptMs;
    await until(
      () => pathsIn(`${folder}/__cluster`, /backup.state.json$/).length > 0 && seen.add(sweptMs()).size > 3,
      "garbage collections",
    );
  }

  /** Follows `docs/guides/change-object-store.md`: the old store goes once the status no longer names it. */
  async changeUrl(): Promise<void> {
    const old = this.#store;
    this.#store = this.#newFolder();
    await this.#site.stop();
    if (this.random.chance(0.3)) cpSync(old, this.#store, { recursive: true });
    await this.#start();
    this.#backups = [];
    this.#points = [];
    this.#standby = this.#newFolder();
    await until(async () => {
      await this.backUp();
      const isUsed = (path: string) => Deno.readTextFile(path).then((text) => text.includes(old), () => true);
      const served = await Promise.all(this.#topics.flatMap(({ name }) => this.#files(name, /\.remote$/)).map(isUsed));
      return !served.includes(true) &&
        !(await tryAdmin("backup status", this.#site)).out.includes(`still needs file://${old}`);
    }, "the old store to be unneeded");
    await this.#site.stop();
    Deno.removeSync(old, { recursive: true });
    await this.#start();
  }

  /** While the original is stopped, somebody starts a copy, empties it, and throws it away. */
  async copyFolder(): Promise<void> {
    await this.#ensureBackup();
    await this.#site.stop();
    const folder = this.#newFolder();
    cpSync(this.#folder, folder, { recursive: true });
    await this.#withoutNewPins(async () => {
      await using copy = await Site.start(folder, { ...this.#settings, "backup.retention.ms": 0 });
      for (const { id } of this.#snapshots) await admin(`snapshots delete ${id} --yes`, copy);
      for (const { name } of [...this.#topics, ...this.#deleted]) {
        await admin(`topics delete ${name} --purge --yes`, copy);
      }
      if (this.random.chance(0.5)) await admin("backup run", copy);
      await this.collectGarbage(folder);
    });
    await this.#start();
  }

  /** Damages only what the backup has, so everything must come back. */
  async damageVolume(): Promise<void> {
    await this.tier();
    const topic = this.random.pick(this.#topics);
    const backedUp = new Map(this.#segmentFiles(topic).map((path) => [path, sizeOf(path)]));
    const grows = this.random.chance(0.5);
    if (grows) await this.write(topic);
    else if (topic.kind === "compacted") await this.compact();
    const crashes = this.random.chance(0.4);
    await (crashes ? this.#site.crash() : this.#site.stop());
    const files = this.#segmentFiles(topic);
    const candidates = files.filter((path) => backedUp.get(path)! > 0 && sizeOf(path) > 0);
    for (const path of new Set(candidates.length > 0 ? [0, 1].map(() => this.random.pick(candidates)) : [])) {
      const bytes = Deno.readFileSync(path);
      const position = this.random.below(Math.min(bytes.length, backedUp.get(path)!));
      const way = grows && bytes.length > backedUp.get(path)! ? "flip" : this.random.pick(["flip", "cut", "remove"]);
      // A new file, since snapshots share the old.
      Deno.removeSync(path);
      bytes[position] ^= 1 << this.random.below(8);
      // After a crash, nothing tells how many records a missing last segment had.
      if (way === "remove" && !(crashes && path === files.at(-1))) continue;
      Deno.writeFileSync(path, way === "flip" ? bytes : bytes.subarray(0, position));
    }
    await this.#start();
    if (this.random.chance(0.5)) await assertHolds(this.#site.wire, topic);
    await this.backUp();
  }

  /** A base backup is made while a partition is offline, and must have all that the backups had. */
  async backUpOffline(): Promise<void> {
    await this.archive();
    await this.#site.stop();
    const { name } = this.random.pick(this.#topics);
    await this.#start(0, `${this.#folder}/${name}/0`);
    for (let count = 1 + this.random.below(2); count > 0; count--) {
      assert.match(JSON.stringify(await tryAdmin("backup run", this.#site)), /the partition was offline/);
    }
    await this.#site.stop();
    const { url } = this.#backups.at(-1)!;
    await this.#drill(`${url} --backup ${backupIdsAt(url).sort().at(-1)} --accept-data-loss`, async ({ wire }) => {
      for (const topic of this.#topics) await assertHolds(wire, topic);
    });
    await this.#start();
    await this.backUp();
  }

  /** What `verify` does not name must be restored. The object is then found again, so that the history can go on. */
  async loseObject(): Promise<void> {
    await this.backUp();
    await this.#site.stop();
    const { url, topics } = this.#backups.at(-1)!;
    const path = this.random.pick(pathsIn(new URL(url).pathname, /\/(data|trimmed)\//));
    const bytes = Deno.readFileSync(path);
    if (this.random.chance(0.5)) Deno.removeSync(path);
    else Deno.writeFileSync(path, bytes.with(bytes.length >> 1, ~bytes[bytes.length >> 1]));
    const { code, out } = await tryAdmin(`backup verify ${url} --json`);
    const { losses, gaps }: {
      losses: { paths: string[] }[];
      gaps: { topic: string; firstOffset: number; endOffset: number }[];
    } = JSON.parse(out);
    if (!losses.some(({ paths }) => paths.some((one) => one === "/" || one.startsWith("__cluster")))) {
      await this.#drill(code === 0 ? url : `${url} --accept-data-loss`, async ({ wire }) => {
        for (const topic of topics) {
          const isReported = (offset: number) =>
            gaps.some((gap) => gap.topic === topic.name && gap.firstOffset <= offset && offset < gap.endOffset);
          await assertHolds(wire, topic, isReported);
        }
      });
    }
    await this.#start();
    await tryAdmin("backup verify", this.#site);
    await tryAdmin("backup run", this.#site);
    await this.#site.stop();
    Deno.writeFileSync(path, bytes);
    await this.#start();
    await this.backUp();
  }

  /**
   * The object store refuses or throttles the reads of some intact objects. Each command must then either fail with the
   * server's words, or give the whole result.
   */
  async refuseReads(): Promise<void> {
    await this.backUp();
    await this.#site.stop();
    const { url, topics } = this.#backups.at(-1)!;
    await using s3 = new S3Mock(this.#store);
    const from = `${s3.url}/${basename(url)}`;
    const code = this.random.pick(["SlowDown", "AccessDenied", "InvalidObjectState", "InternalError"] as const);
    const paths = pathsIn(new URL(url).pathname, /\/(backups|data|trimmed|increments|promotions)\//);
    const refused = Array.from({ length: 4 }, () => this.random.pick(paths));
    let refusalsLeft = this.random.pick([3, Infinity]);
    s3.intercept = ({ method, isListing, key }) => {
      const isMeant = method === "GET" && !isListing && refused.includes(`${this.#store}/${key}`);
      if (isMeant && refusalsLeft-- > 0) return S3_FAILURES[code]();
    };
    const succeeds = async (command: string) => {
      const { code: exitCode, out, err } = await tryAdmin(`${command} --timeout 6s`, s3);
      assert.doesNotMatch(out + err, /damaged|missing|accept-data-loss/, command);
      if (exitCode !== 0) assert.match(err, new RegExp(code), command);
      return exitCode === 0;
    };
    await succeeds(`backup verify ${from}`);
    await this.#withoutNewPins(async () => {
      const folder = this.#newFolder();
      if (!await succeeds(`restore ${from} --data ${folder} --drill --accept-data-loss`)) return;
      s3.intercept = () => {};
      await using site = await Site.start(folder, { ...this.#settings, ...IDLE }, 0, s3.environment);
      for (const topic of topics) await assertHolds(site.wire, topic);
    });
    await this.#start();
  }

  /** While the broker cannot read intact objects, it verifies, tiers, collects garbage and is told to accept losses. */
  async refuseBrokersReads(): Promise<void> {
    await this.tier();
    await this.write();
    const paths = pathsIn(this.#store, /\/(data|trimmed)\//);
    this.#site.refusedPaths = paths.filter(() => this.random.chance(0.5));
    for (const command of ["backup verify", "backup run --accept-data-loss", "backup status"]) {
      const { out, err } = await tryAdmin(command, this.#site);
      assert.doesNotMatch(out + err, /damaged|missing/, command);
    }
    this.#site.refusedPaths = [];
    await this.backUp();
  }

  async jumpClock(): Promise<void> {
    this.#points = [];
    await this.#site.stop();
    await this.#start(this.random.pick([365, -3]) * DAY_MS);
    await this.write();
    await this.backUp();
    await this.#site.stop();
    await this.#start();
  }

  /** In the middle of a backup, and of whatever else the broker is doing. */
  async crash(): Promise<void> {
    this.#site.callsUntilCrash = this.random.below(600);
    const running = tryAdmin("backup run", this.#site);
    await until(() => this.#site.callsUntilCrash <= 0, "the crash");
    await this.#site.crash();
    await running;
    await this.#start();
    await this.backUp();
  }

  /** The volume is lost, and the broker starts without its former flags. */
  async restore(): Promise<void> {
    await this.#ensureBackup();
    const mayExpireSoon = countNewer(this.#backups.at(-1)!) > NEWEST_KEPT / 2;
    if (mayExpireSoon) await this.backUp();
    await this.#site.crash();
    Deno.removeSync(this.#folder, { recursive: true });
    const { url, id, topics } = this.#backups.at(-1)!;
    await admin(`restore ${url} --backup ${id} --data ${this.#folder} --wait 1ms --yes`);
    this.#site = await Site.start(this.#folder, {});
    await this.#goOnWith(topics);
  }

  async #goOnWith(topics: readonly TopicModel[]): Promise<void> {
    this.#hasOwnBackup = false;
    this.#topics = structuredClone([...topics]);
    this.#deleted = [];
    this.#snapshots = [];
    for (const { name } of topics) await this.#site.wire.opened(name);
    await this.#site.internals.maintainLogs();
  }

  async assertServed(): Promise<void> {
    for (const topic of this.#topics) await assertHolds(this.#site.wire, topic);
  }

  /** Recovers every snapshot, deleted topic and backup. */
  async assertRecoverable(): Promise<void> {
    const { wire } = this.#site;
    for (const { id, topics } of this.#snapshots) {
      for (const topic of topics) {
        await this.#admin(`topics clone ${topic.name} probe --snapshot ${id}`);
        await assertHolds(wire, { ...topic, name: "probe" });
        await this.#admin("topics delete probe --purge --yes");
      }
    }
    for (const topic of this.#deleted) {
      await this.#admin(`topics undelete ${topic.name}`);
      await assertHolds(wire, topic);
      await this.#admin(`topics delete ${topic.name} --yes`);
    }
    for (const backup of this.#backups) await this.#assertRestorable(backup);
    for (const { url, id, topics } of this.#points) {
      await this.#drill(`${url} --to-datetime ${id}`, async ({ wire }) => {
        for (const topic of topics) await assertHolds(wire, topic);
      });
    }
  }

  /** Each clone makes a base backup, so the model's own checks can make a backup expire. */
  async #assertRestorable(backup: Backup): Promise<void> {
    const { url, id, topics } = backup;
    try {
      await admin(`backup verify ${url} --backup ${id}`);
      await this.#drill(`${url} --backup ${id}`, async ({ wire }) => {
        for (const topic of topics) await assertHolds(wire, topic);
      });
    } catch (error) {
      const hasExpired = !backupIdsAt(url).includes(id) && countNewer(backup) >= NEWEST_KEPT;
      if (!hasExpired) throw error;
    }
  }

  #drill(from: string, check: (site: Site) => Promise<void>): Promise<void> {
    return this.#withoutNewPins(async () => {
      const folder = this.#newFolder();
      await admin(`restore ${from} --data ${folder} --drill`);
      await using site = await Site.start(folder, { ...this.#settings, ...IDLE });
      await check(site);
    });
  }

  /**
   * The pins of a cluster that is thrown away take a week to lapse, and would keep the garbage collections from their
   * work.
   */
  async #withoutNewPins(run: () => Promise<void>): Promise<void> {
    const pins = () => new Set(pathsIn(this.#store, /\/pins\//));
    const before = pins();
    await run();
    for (const path of pins().difference(before)) Deno.removeSync(path);
  }

  get #settings(): StaticSettings {
    return {
      "backup.url": `file://${this.#store}`,
      // Incremental backups ask for base backups of their own, which would replace those of the model.
      "backup.interval.ms": this.#keepsBackups ? 200 : 0,
      "backup.base.interval.ms": 1000 * DAY_MS,
      "backup.retention.ms": this.#keepsBackups ? 7 * DAY_MS : 0,
      "backup.sweep.interval.ms": 1,
      "remote.log.manager.task.interval.ms": 500,
      "log.retention.ms": -1,
      "log.retention.check.interval.ms": DAY_MS,
      "log.cleaner.backoff.ms": DAY_MS,
      "delete.topic.retention.ms": 1000 * DAY_MS,
    };
  }

  async #start(aheadMs = 0, failingFolder?: string): Promise<void> {
    this.#site = await Site.start(this.#folder, this.#settings, aheadMs, {}, failingFolder);
  }

  async #create(kind: TopicModel["kind"]): Promise<void> {
    const topic = { name: `${kind}-${this.#newName()}`, kind, startOffset: 0, records: [] };
    await this.#site.wire.createTopic(topic.name, { ...CONFIGS[kind], "segment.bytes": "400" });
    this.#topics.push(topic);
    await this.write(topic);
  }

  async #ensureBackup(): Promise<void> {
    if (!this.#hasOwnBackup) await this.backUp();
  }

  #segmentFiles({ name }: TopicModel): string[] {
    return this.#files(name, /\.(log|remote)$/);
  }

  #files(topic: string, pattern: RegExp): string[] {
    return pathsIn(`${this.#folder}/${topic}/0`, pattern);
  }

  #admin(command: string) {
    return admin(command, this.#site);
  }

  #newName(): string {
    return `n${++this.#names}x`;
  }

  #newFolder(): string {
    const path = `${this.#root.path}/${this.#newName()}`;
    Deno.mkdirSync(path);
    return path;
  }
}

function backupIdsAt(url: string): string[] {
  return pathsIn(`${new URL(url).pathname}/backups`, /\.json$/).map((path) => basename(path, ".json"));
}

/** Returns how many base backups in the repository are newer than the given backup. */
function countNewer({ url, id }: Backup): number {
  return backupIdsAt(url).filter((other) => other > id).length;
}

/** Tiering may just have removed the file. */
function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
