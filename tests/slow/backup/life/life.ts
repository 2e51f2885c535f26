/** The steps of a topic's life. Each is done to a real broker, with commands, requests and files, and to the model. */

import assert from "node:assert/strict";
import { cpSync, existsSync, readdirSync, rmSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { produceRequest, produceResponse } from "../../../../lib/protocol/messages/produce.ts";
import { nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { archived, follow, pathsIn } from "../../../support/backup/support.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { batchesOf, fetchedRecords } from "../../../support/brokers/wire_broker.ts";
import { committedBatches } from "../../../support/clients/committed_values.ts";
import { asItIs, tryOperation } from "../../../support/clients/operations.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";
import { admin, adminText, tryAdmin } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { isReplay } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { Site } from "../model/site.ts";
import { copyText, type Entry, Model, type Moment, type Topic } from "./model.ts";

const DAY_MS = 86_400_000;
/** Few, so that they are used again. */
const NAMES = ["t", "u", "v"];
/** A record's timestamp is this plus its offset. */
const FIRST_MS = Date.parse("2026-01-01T00:00:00Z");
const PAUSES: readonly number[] = [
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.CONCURRENT_TRANSACTIONS,
];
const decoder = new TextDecoder();

export class Life implements AsyncDisposable {
  readonly random: SeededRandom;
  readonly #model = new Model();
  readonly #root = temporaryFolder();
  readonly #store = this.#newFolder();
  readonly #isContinuous: boolean;
  #folder = this.#newFolder();
  #site!: Site;
  #isBackedUp = true;
  #url = "";
  #backups: Moment[] = [];
  #standby: string | undefined;
  /** A copy of the volume. */
  #copy: { readonly folder: string; readonly state: Pick<Model, "live" | "deleted" | "snapshots"> } | undefined;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.#isContinuous = seed % 2 === 0;
  }

  async begin(): Promise<void> {
    await this.#start();
    await this.#create("t");
    await this.backUp();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#site.crash();
    this.#root[Symbol.dispose]();
  }

  // Records.

  async write(topic?: Topic): Promise<void> {
    topic ??= await this.#anyTopic();
    for (let batches = 1 + this.random.below(3); batches > 0; batches--) await this.#append(topic, "committed");
  }

  /** Most records have the bytes and the timestamp that any earlier record at their offset had. */
  async #append(topic: Topic, state: Entry["state"], producer = {}) {
    const partition = this.random.below(topic.logs.length);
    const { entries } = topic.logs[partition];
    const added = Array.from({ length: 1 + this.random.below(3) }, (_, at): Entry => {
      const number = this.#model.newNumber();
      const offset = entries.length + at;
      return { number, state, key: `k${offset % 3}`, value: this.random.chance(0.8) ? `at ${offset}` : `#${number}` };
    });
    const records = added.map(({ key, value }, at) => ({ key, value, timestamp: FIRST_MS + entries.length + at }));
    const { wire } = this.#site;
    const input = {
      ...wire.produceInput(topic.name, { [partition]: buildBatch({ records, ...producer }) }),
      ...producer,
    };
    await until(async () => {
      const { responses } = await wire.client.call(produceRequest, produceResponse, 12, input);
      const [{ errorCode, baseOffset }] = responses[0].partitionResponses;
      if (!PAUSES.includes(errorCode)) assert.deepEqual([errorCode, baseOffset], [ErrorCode.NONE, entries.length]);
      return errorCode === ErrorCode.NONE;
    }, `a write to ${topic.name}`);
    entries.push(...added);
    return { partition, entries, added };
  }

  /** Copies and erasures meet the transaction while it is open. */
  async transact(): Promise<void> {
    const topic = await this.#anyTopic();
    const servers = { clock: steadyClock, at: () => this.#site.wire.client, topicIdOf: () => "" };
    const producer = new TransactionalClient(servers, `p${this.#model.newNumber()}`, 2);
    await until(async () => await producer.init({ timeoutMs: 600_000 }) === ErrorCode.NONE, "a producer ID");
    const { transactionalId, identity } = producer;
    const batch = { ...identity, transactionalId, baseSequence: 0, isTransactional: true };
    const { partition, entries, added } = await this.#append(topic, "open", batch);
    for (const step of ["snapshot", "backUp", "clone"] as const) if (this.random.chance(0.3)) await this[step]();
    if (this.random.chance(0.3)) await this.#erase(topic, partition, entries.length - 1);
    const commits = this.random.chance(0.7);
    assert.equal(await producer.end(commits), ErrorCode.NONE);
    for (const entry of added) entry.state = commits ? "committed" : "aborted";
    entries.push(this.#model.marker());
    // Until the end is durable, a crash would repeat the marker.
    await until(async () => await producer.init() === ErrorCode.NONE, "the end of the transaction");
  }

  /** The broker chooses which of the former values go. */
  async compact(): Promise<void> {
    await this.#awaitIncrement();
    await this.#site.internals.maintainLogs();
    for (const topic of this.#model.live.filter(({ compacts }) => compacts)) {
      for (const partition of topic.logs.keys()) {
        const records = this.#model.records(topic, partition);
        const served = new Set((await this.#read(topic, partition, 0)).map(({ offset }) => offset));
        for (const { offset, key, state, number } of records.filter(({ offset }) => !served.has(offset))) {
          const isReplaced = records.some((one) => one.offset > offset && one.key === key && one.state === "committed");
          assert.ok(isReplaced || state === "aborted", `compaction took ${topic.name}/${partition} at ${offset}`);
          topic.logs[partition].entries[offset].isCompacted = true;
          this.#model.compacted.add(number);
        }
      }
    }
  }

  async deleteRecords(): Promise<void> {
    const { name, compacts, logs: [log] } = await this.#anyTopic();
    if (compacts) return;
    log.start += this.random.below(1 + log.entries.length - log.start);
    await this.#site.wire.deleteRecords(name, log.start);
  }

  async erase(): Promise<void> {
    const topic = await this.#anyTopic();
    const partition = this.random.below(topic.logs.length);
    const records = this.#model.records(topic, partition).slice(-6);
    if (records.length > 0) await this.#erase(topic, partition, this.random.pick(records).offset);
  }

  async #erase(topic: Topic, partition: number, offset: number): Promise<void> {
    const command = `erase ${topic.name}:${partition} --offset ${offset}`;
    const offsets = this.#model.erase(topic, partition, offset);
    assert.match((await tryAdmin(command, this.#site)).err, new RegExp(`erase ${offsets.length} records?\\?`));
    const { isComplete, partitions, copies, unchecked } = await this.#admin(`${command} --yes`);
    assert.deepEqual([isComplete, unchecked, partitions.map((one) => one.offsets)], [true, [], [offsets]]);
    const [backups, others] = [true, false].map((is) => copies.filter(({ kind }) => (kind === "backup") === is));
    assert.deepEqual(others.map(copyText).sort(), this.#model.copiesOf(topic));
    const repositories = [...Deno.readDirSync(this.#store)].map(({ name }) => `file://${this.#store}/${name}`)
      .filter((url) => existsSync(new URL(`${url}/backups`)));
    assert.deepEqual(backups.map(({ name }) => name).sort(), repositories.sort());
  }

  // Topics.

  async #create(name: string): Promise<Topic> {
    const compacts = this.random.chance(0.35);
    const policy = compacts ? { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" } : {};
    const topicId = await this.#site.wire.createTopic(name, { ...policy, "segment.bytes": "200" });
    const logs = [{ start: 0, entries: [] }];
    const topic = { name, topicId, life: this.#model.newNumber(), names: [name], compacts, logs };
    this.#model.live.push(topic);
    await this.write(topic);
    return topic;
  }

  async #anyTopic(): Promise<Topic> {
    return this.#model.live.length > 0 ? this.random.pick(this.#model.live) : await this.#create("t");
  }

  async addPartition(): Promise<void> {
    const { name, logs } = await this.#anyTopic();
    await this.#admin(`topics alter ${name} --partitions ${logs.push({ start: 0, entries: [] })} --yes`);
  }

  async delete(): Promise<string> {
    const topic = await this.#anyTopic();
    await this.#admin(`topics delete ${topic.name} --yes`);
    this.#model.delete(topic);
    if (this.random.chance(0.25)) {
      await this.#admin(`topics delete ${topic.name} --purge --id ${this.#model.deleted.pop()!.topicId} --yes`);
    }
    return topic.name;
  }

  async recreate(): Promise<void> {
    await this.#create(await this.delete());
  }

  async undelete(): Promise<void> {
    const model = this.#model;
    while (model.deleted.length === 0) await this.delete();
    const [topic] = model.deleted.splice(this.random.below(model.deleted.length), 1);
    const name = this.random.chance(0.6) ? topic.name : this.random.pick(NAMES);
    const present = model.topic(name);
    const flags = `--id ${topic.topicId} --as ${name}${present ? " --replace --yes" : ""}`;
    const out = await this.#text(`topics undelete ${topic.name} ${flags}`);
    if (present) assertDrops(out, model.dropped(present, topic));
    await this.#arrived(model.bringBack(topic, name));
  }

  // Copies.

  async snapshot(): Promise<void> {
    const { id } = await this.#admin("snapshots create");
    this.#model.snapshots.push({ id, topics: structuredClone(this.#model.live) });
  }

  async backUp(): Promise<void> {
    if (!this.#isBackedUp) return;
    const { id } = await this.#admin("backup run");
    const { url } = JSON.parse((await tryAdmin("backup status --json", this.#site)).out);
    const earlier = url === this.#url ? this.#backups.filter((one) => one.id !== id).slice(-2) : [];
    this.#url = url;
    this.#backups = [...earlier, { id, topics: structuredClone(this.#model.live) }];
  }

  /** Returns each topic of each snapshot and backup, with the flags that select it. */
  #sources(): { flags: string; topic: Topic; isBackup: boolean }[] {
    const from = (moments: Moment[], flag: string) =>
      moments.flatMap(({ id, topics }) =>
        topics.map((topic) => ({ flags: `${flag} ${id}`, topic, isBackup: flag !== "--snapshot" }))
      );
    const backups = this.#isBackedUp ? from(this.#keptBackups(), "--from backup --backup") : [];
    return [...from(this.#model.snapshots, "--snapshot"), ...backups];
  }

  /** The newest ten always stay, and some steps make further ones. */
  #keptBackups(): Moment[] {
    const all = pathsIn(new URL(`${this.#url}/backups`).pathname, /\.json$/).slice(-6).join();
    return this.#backups.filter(({ id }) => all.includes(id));
  }

  async clone(): Promise<void> {
    const name = NAMES.find((one) => !this.#model.topic(one));
    const live = this.#model.live.map((topic) => ({ flags: "", topic }));
    const sources = [...live, ...this.#sources()].filter(({ topic }) => topic.name !== name);
    if (name === undefined || sources.length === 0) return;
    const { flags, topic } = this.random.pick(sources);
    await this.#admin(`topics clone ${topic.name} ${name} ${flags}`.trim());
    await this.#arrived(this.#model.bringBack(topic, name, { isClone: true }));
  }

  async restore(): Promise<void> {
    if (this.#sources().length === 0) return;
    const { flags, topic, isBackup } = this.random.pick(this.#sources());
    await this.#restore(isBackup ? topic : this.#overPresent(topic), flags);
  }

  /** From a snapshot, the topic keeps its present settings and partitions. */
  #overPresent(topic: Topic): Topic {
    const present = this.#model.topic(topic.name);
    const added = present?.logs.slice(topic.logs.length).map(() => ({ start: 0, entries: [] }));
    return present ? { ...topic, compacts: present.compacts, logs: [...topic.logs, ...added!] } : topic;
  }

  /** Leaves the rules for transactions, gaps and the choice of a snapshot to their own tests. */
  async rewind(): Promise<void> {
    const topic = await this.#anyTopic();
    const isPlain = topic.logs.every((log, at) => this.#model.records(topic, at).length === log.entries.length) &&
      !topic.compacts && topic.logs[0].entries.length > 0;
    if (!isPlain || this.#model.snapshots.some(({ topics }) => topics.some(({ name }) => name === topic.name))) return;
    const last = this.random.below(topic.logs[0].entries.length);
    const logs = topic.logs.map(({ start, entries }) => ({ start, entries: entries.slice(0, last + 1) }));
    await this.#restore({ ...topic, logs }, `--to-datetime ${new Date(FIRST_MS + last).toISOString()}`);
  }

  async #restore(copy: Topic, flags: string): Promise<void> {
    const model = this.#model;
    const present = model.topic(copy.name);
    for (const execute of present ? ["", " --execute"] : [" --execute"]) {
      const out = await this.#text(`topics restore ${copy.name} ${flags}${execute}`);
      if (present) assertDrops(out, model.dropped(present, copy));
    }
    if (present) {
      const { id } = (await this.#admin("snapshots list")).findLast(({ kind }) => kind === "restore");
      model.snapshots.push({ id, topics: [structuredClone(present)] });
    }
    await this.#arrived(model.bringBack(copy, copy.name));
  }

  /** A backup has the records that compaction has removed since its base, and lacks none of the others. */
  async #arrived(topic: Topic): Promise<void> {
    topic.topicId = JSON.parse(Deno.readTextFileSync(`${this.#folder}/${topic.name}/.topic-id.json`)).topicId;
    for (const [partition, { entries }] of topic.logs.entries()) {
      if (!entries.some(({ number }) => this.#model.compacted.has(number))) continue;
      const served = new Set((await this.#read(topic, partition, 0)).map(({ offset }) => offset));
      for (const [offset, entry] of entries.entries()) {
        if (this.#model.compacted.has(entry.number)) entry.isCompacted = !served.has(offset);
      }
    }
  }

  // The cluster.

  async crash(): Promise<void> {
    await this.#site.crash();
    await this.#start();
  }

  /** The command is repeated afterwards, as the guide says. */
  async crashWhileErasing(): Promise<void> {
    const topic = await this.#anyTopic();
    const record = this.#model.records(topic, 0).at(-1);
    if (record === undefined) return;
    const command = `erase ${topic.name}:0 --offset ${record.offset} --yes`;
    const site = this.#site;
    const confirmed = await asItIs(site.wire.client, topic.name);
    site.callsUntilCrash = this.random.below(150);
    const request = { topic: topic.name, partition: 0, offsets: [record.offset] };
    const interrupted = tryOperation(site.wire.client, "EraseRecords", request, confirmed).catch(() => {});
    void interrupted.then(() => site.callsUntilCrash = 0);
    await until(() => site.callsUntilCrash <= 0, "the crash");
    await this.crash();
    this.#model.erase(topic, 0, record.offset);
    await this.#admin(command);
  }

  /** Nobody repeats the restore or undelete: after the start, it has happened or it has not. */
  async crashWhileReplacing(): Promise<void> {
    const model = this.#model;
    const present = await this.#anyTopic();
    const { name } = present;
    const deleted = this.random.chance(0.5) ? model.deleted.at(-1) : undefined;
    const inSnapshot = ({ topics }: Moment) => topics.find((one) => one.name === name);
    if (!deleted && !model.snapshots.some(inSnapshot)) await this.snapshot();
    const snapshot = model.snapshots.find(inSnapshot);
    await this.write(present);
    const site = this.#site;
    const confirmed = await asItIs(site.wire.client, name);
    site.crashAt = { path: /\.replacement@/, callsLater: this.random.below(220) };
    const [operation, source] = deleted
      ? ["UndeleteTopic", { topic: deleted.name, topicId: deleted.topicId }]
      : ["CloneTopic", { topic: name, snapshot: snapshot!.id }];
    const request = { ...source, newName: name, replaces: true };
    void tryOperation(site.wire.client, operation, request, confirmed).catch(() => {}).then(() =>
      site.callsUntilCrash = 0
    );
    await until(() => site.callsUntilCrash <= 0, "the crash");
    await this.crash();
    await until(() => !readdirSync(this.#folder).some((name) => name.startsWith(".replacement@")), "its end");
    if (!deleted) {
      const { id } = (await this.#admin("snapshots list")).findLast(({ kind }) => kind === "restore");
      model.snapshots.push({ id, topics: [structuredClone(present)] });
    }
    const { conditions: [{ topicId }] } = await asItIs(this.#site.wire.client, name);
    if (topicId === present.topicId) return await this.write(present);
    if (deleted) {
      // The deleted topic goes last, so a crash may have left it.
      await tryAdmin(`topics delete ${deleted.name} --purge --id ${model.deleted.pop()!.topicId} --yes`, this.#site);
    }
    const topic = model.bringBack(deleted ?? this.#overPresent(inSnapshot(snapshot!)!), name);
    await this.#arrived(topic);
    await this.write(topic);
  }

  async switchBackups(): Promise<void> {
    await this.#site.stop();
    this.#isBackedUp = !this.#isBackedUp;
    await this.#start();
    await this.backUp();
  }

  async follow(): Promise<void> {
    this.#standby ??= this.#newFolder();
    await follow(`${this.#url} --data ${this.#standby}`);
  }

  async promote(): Promise<void> {
    if (!this.#isBackedUp) return;
    if (this.#standby === undefined) await this.follow();
    await (this.#isContinuous ? this.#awaitIncrement() : this.backUp());
    await this.#site.crash();
    await admin(`promote --data ${this.#standby} --yes --wait 1ms`);
    await this.#goOnWith(this.#standby!, this.#model.live);
  }

  async restoreCluster(): Promise<void> {
    if (!this.#isBackedUp || this.#keptBackups().length === 0) return;
    const { id, topics } = this.random.pick(this.#keptBackups());
    await this.#site.crash();
    const folder = this.#newFolder();
    await admin(`restore ${this.#url} --backup ${id} --data ${folder} --wait 1ms --yes`);
    await this.#goOnWith(folder, structuredClone(topics));
  }

  async #goOnWith(folder: string, live: Topic[]): Promise<void> {
    Object.assign(this.#model, { live, deleted: [], snapshots: [] });
    this.#folder = folder;
    this.#standby = this.#copy = undefined;
    await this.#start();
    for (const topic of live) {
      this.#model.detach(topic);
      await this.#arrived(topic);
    }
    await this.backUp();
  }

  /** Copies the volume, or puts that copy back. It then gives offsets out again, and only the repository knows. */
  async rollBack(): Promise<void> {
    if (!this.#isBackedUp) return;
    await this.#site.stop();
    const copy = this.#copy;
    if (copy === undefined) {
      const { live, deleted, snapshots } = this.#model;
      this.#copy = { folder: this.#newFolder(), state: structuredClone({ live, deleted, snapshots }) };
      cpSync(this.#folder, this.#copy.folder, { recursive: true, preserveTimestamps: true });
      return await this.#start();
    }
    Object.assign(this.#model, copy.state);
    this.#folder = copy.folder;
    this.#standby = this.#copy = undefined;
    await this.#start();
    for (const topic of this.#model.live) this.#model.detach(topic);
    await this.backUp();
  }

  /** One of the three places that know of erasures forgets them. */
  async loseList(): Promise<void> {
    await this.#site.stop();
    const ownLists = this.#model.live.flatMap(({ name }) => pathsIn(`${this.#folder}/${name}`, /erased\.json/));
    const isElsewhere = this.#isBackedUp && this.#copy === undefined;
    const others = [[`${this.#folder}/__cluster/erasures`], [new URL(`${this.#url}/erasures`).pathname]];
    for (const path of this.random.pick([ownLists, ...isElsewhere ? others : []])) {
      rmSync(path, { recursive: true, force: true });
    }
    await this.#start();
    await this.backUp();
  }

  /** A client gets exactly the model's records. */
  async assertServed(): Promise<void> {
    for (const topic of this.#model.live) {
      for (const partition of topic.logs.keys()) {
        for (const isolationLevel of [0, 1]) {
          const expected = this.#model.records(topic, partition)
            .filter(({ state }) => isolationLevel === 0 || state === "committed")
            .map(({ offset, key, value }) => ({ offset, key, value }));
          assert.deepEqual(await this.#read(topic, partition, isolationLevel), expected);
        }
      }
    }
  }

  async #read({ name, logs }: Topic, partition: number, isolationLevel: number) {
    const found: { offset: number; key: string; value: string }[] = [];
    let offset = logs[partition].start;
    await until(async () => {
      for (;;) {
        const fetched = await this.#site.wire.fetch(name, offset, { partition, isolationLevel });
        if (PAUSES.includes(fetched.errorCode)) return false;
        const { errorCode, logStartOffset, highWatermark, records } = fetched;
        const { start, entries } = logs[partition];
        assert.deepEqual([errorCode, logStartOffset, highWatermark], [ErrorCode.NONE, start, entries.length]);
        // A read from the object store may take longer than the request waits.
        if (batchesOf(records).length === 0) return offset === highWatermark;
        for (const record of committedBatches(fetched).flatMap(fetchedRecords)) {
          if (record.offset < offset) continue;
          found.push({ offset: record.offset, key: decoder.decode(record.key!), value: decoder.decode(record.value!) });
        }
        offset = nextOffset(batchesOf(records).at(-1)!);
      }
    }, `the records of ${name}/${partition}`);
    return found;
  }

  async #awaitIncrement(): Promise<void> {
    if (this.#isBackedUp && this.#isContinuous) await archived(this.#site);
  }

  async #start(): Promise<void> {
    this.#site = await Site.start(this.#folder, {
      "backup.url": this.#isBackedUp ? `file://${this.#store}` : "none",
      "backup.interval.ms": this.#isContinuous ? 200 : 0,
      "backup.base.interval.ms": 1000 * DAY_MS,
      "log.retention.ms": -1,
      "log.retention.check.interval.ms": DAY_MS,
      "log.cleaner.backoff.ms": DAY_MS,
      "log.cleaner.dedupe.buffer.size": 1 << 20,
    });
  }

  #admin(command: string) {
    if (isReplay) console.log(command);
    return admin(command, this.#site);
  }

  #text(command: string): Promise<string> {
    if (isReplay) console.log(command);
    return adminText(command, this.#site);
  }

  #newFolder(): string {
    return temporaryFolder({ dir: this.#root.path }).path;
  }
}

function assertDrops(output: string, count: number): void {
  assert.equal(/This drops (.*) records? of/.exec(output)?.[1], String(count), output);
}
