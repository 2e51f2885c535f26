import assert from "node:assert/strict";
import { systemRandom, yieldToEventLoop } from "../../../../lib/base/clock.ts";
import type { LogFields, Logger } from "../../../../lib/base/observability/logger.ts";
import type { Broker } from "../../../../lib/broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../../../lib/broker/handlers/shared/topic_creation.ts";
import { LogMaintenance } from "../../../../lib/broker/partitions/maintenance/log_maintenance.ts";
import type { BrokerSettingName } from "../../../../lib/config/settings.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { CleanerPace } from "../../../../lib/storage/compaction/cleaner_thread_pace.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { logConfigOf } from "../../../../lib/storage/log/log_config.ts";
import { withAdminBroker } from "../../../support/brokers/admin_broker.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { damage, failing, HookedDisk, ManualClock } from "../../storage/support.ts";

const DAY = 86_400_000;

interface Given {
  readonly broker: Broker;
  readonly maintenance: LogMaintenance;
  readonly clock: ManualClock;
  readonly disk: HookedDisk;
  readonly lines: { level: string; message: string; fields: LogFields }[];
  readonly restart: () => Promise<Given>;
}

async function withMaintenance(
  run: (given: Given) => Promise<void>,
  settings: { readonly [K in BrokerSettingName]?: string | number | boolean } = {},
  session = { isValid: () => true, confirm: () => true, verify: () => true },
): Promise<void> {
  const clock = new ManualClock();
  clock.nowMs = Date.now();
  const disk = new HookedDisk();
  const lines: Given["lines"] = [];
  await withAdminBroker(
    async (broker, restart) => {
      const given = (broker: Broker): Given => ({
        broker,
        clock,
        disk,
        lines,
        maintenance: new LogMaintenance({
          ...broker,
          logger: loggerInto(lines),
          session,
          random: systemRandom,
          reloadSettings: (name) => broker.topics.reload(name),
          cleaning: inlineCleaner(new CleanerPace({ clock, bytesPerSecond: () => Infinity })),
          logConfigOf: (name) => logConfigOf(broker.topics.get(name)!.settings, broker.config),
        }),
        restart: async () => given(await restart()),
      });
      await run(given(broker));
    },
    { clock, disk, settings },
  );
}

function loggerInto(lines: Given["lines"]): Logger {
  const write = (level: string) => (message: string, fields: LogFields = {}) =>
    void lines.push({ level, message, fields });
  const logger: Logger = {
    debug: () => {},
    info: write("info"),
    warn: write("warn"),
    error: write("error"),
    writes: () => true,
    level: () => "debug",
    setLevel: () => {},
    recentWarnings: () => [],
    unfiltered: () => logger,
    with: () => logger,
  };
  return logger;
}

async function topic({ broker }: Given, name: string, configs: Record<string, string>): Promise<void> {
  const list = Object.entries(configs).map(([name, value]) => ({ name, value }));
  await createTopic(broker, { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: list });
}

async function put({ broker }: Given, name: string, keys: readonly string[], timestamp: number): Promise<void> {
  const log = await logOf(broker, name);
  for (const key of keys) {
    const outcome = log.append(buildBatch({ timestamp, records: [{ key, value: "v".repeat(200) }] }), timestamp);
    assert.ok(outcome.kind === "appended");
    assert.equal(await log.durable(outcome.ticket), 0);
  }
}

async function logOf(broker: Broker, name: string) {
  const log = await broker.partitions.get(name, 0)!.log();
  assert.ok(typeof log === "object");
  return log;
}

Deno.test("A retention check deletes expired segments, and opens no partition that has none", async () => {
  await withMaintenance(async (first) => {
    const old = first.clock.nowMs - 2 * DAY;
    for (const name of ["aged", "young", "kept", "large", "empty"]) {
      const config = name === "kept" ? { "retention.ms": "-1" } : { "retention.ms": `${DAY}` };
      const bytes: Record<string, string> = name === "large" ? { "retention.bytes": "600" } : {};
      await topic(first, name, { ...config, ...bytes, "segment.bytes": "600" });
      if (name === "empty") continue;
      await put(first, name, ["a", "b", "c", "d", "e"], name === "aged" ? old : first.clock.nowMs);
    }
    const given = await first.restart();
    const { broker, maintenance, lines } = given;
    await maintenance.enforceRetention();
    const states = Object.fromEntries([...broker.partitions.all()].map((it) => [it.topic, it.state]));
    assert.deepEqual(states, {
      aged: "leading",
      young: "unopened",
      kept: "unopened",
      large: "leading",
      empty: "unopened",
    });
    assert.equal((await logOf(broker, "aged")).logStartOffset, 5);
    assert.equal((await logOf(broker, "large")).logStartOffset, 2);
    assert.deepEqual(lines.map(({ message }) => message), [
      "segments removed by retention",
      "segments removed by retention",
    ]);
    given.clock.advance(2 * DAY);
    await maintenance.enforceRetention();
    assert.deepEqual((await logOf(broker, "young")).logStartOffset, 5);
    assert.equal((await logOf(broker, "kept")).logStartOffset, 0);
  });
});

Deno.test("A changed retention.ms applies at the next retention check", async () => {
  await withMaintenance(async (given) => {
    const { broker, maintenance, clock } = given;
    await topic(given, "t", { "retention.ms": "-1" });
    await put(given, "t", ["a", "b"], clock.nowMs - DAY);
    await maintenance.enforceRetention();
    const log = await logOf(broker, "t");
    assert.equal(log.logStartOffset, 0);
    await broker.topics.configure(broker.topics.get("t")!, () => new Map([["retention.ms", 1_000]]));
    await maintenance.enforceRetention();
    assert.equal(log.logStartOffset, 2);
  });
});

Deno.test("Retention checks warn once of timestamps in the future, with the topic's name", async () => {
  await withMaintenance(async (given) => {
    await topic(given, "t", { "message.timestamp.after.max.ms": "9000000000000" });
    await put(given, "t", ["a"], given.clock.nowMs + 365 * DAY);
    await given.maintenance.enforceRetention();
    await given.maintenance.enforceRetention();
    assert.equal(given.lines.length, 1);
    assert.equal(given.lines[0].level, "warn");
    assert.equal(given.lines[0].fields.topic, "t");
  });
});

Deno.test("A retention failure in one partition is logged, and does not affect the others", async () => {
  await withMaintenance(async (given) => {
    const { broker, maintenance, disk, clock, lines } = given;
    for (const name of ["bad", "good"]) {
      await topic(given, name, { "retention.ms": "1000" });
      await put(given, name, ["a"], clock.nowMs - DAY);
    }
    disk.hook = failing("rename", /bad\/0\/manifest/, "no-space");
    for (let i = 0; i < 3; i++) await maintenance.enforceRetention();
    assert.equal((await logOf(broker, "good")).logStartOffset, 1);
    assert.equal((await logOf(broker, "bad")).logStartOffset, 0);
    const failures = lines.filter(({ level }) => level === "error");
    assert.deepEqual(
      failures.map(({ message, fields }) => [message, fields.topic]),
      Array(3).fill(["retention failed", "bad"]),
    );
    disk.hook = () => {};
    await maintenance.enforceRetention();
    assert.equal((await logOf(broker, "bad")).logStartOffset, 1);
  });
});

Deno.test("The log cleaner compacts partitions above min.cleanable.dirty.ratio, and opens no others", async () => {
  await withMaintenance(async (first) => {
    const compacted = { "cleanup.policy": "compact", "segment.bytes": "600" };
    await topic(first, "dirty", compacted);
    await topic(first, "clean", { ...compacted, "min.cleanable.dirty.ratio": "1" });
    await topic(first, "plain", { "segment.bytes": "600" });
    for (const name of ["dirty", "clean", "plain"]) {
      await put(first, name, ["a", "b", "a", "b", "a"], first.clock.nowMs);
    }
    const given = await first.restart();
    const { broker, lines } = given;
    await compact(given);
    const states = Object.fromEntries([...broker.partitions.all()].map((it) => [it.topic, it.state]));
    assert.deepEqual(states, { dirty: "leading", clean: "unopened", plain: "unopened" });
    assert.deepEqual(lines.map(({ message, fields }) => [message, fields.topic]), [["compacted", "dirty"]]);
    assert.equal((await (await logOf(broker, "dirty")).cleanable()).isDue, false);
    await compact(given);
    assert.equal(lines.length, 1);
  }, { "log.cleaner.min.cleanable.ratio": 0.3 });
});

Deno.test("Retention and compaction make no file operation while the broker has no session", async () => {
  await withMaintenance(
    async (given) => {
      await topic(given, "t", { "retention.ms": "1000", "cleanup.policy": "compact,delete", "segment.bytes": "600" });
      await put(given, "t", ["a", "a", "a", "a"], given.clock.nowMs - DAY);
      const before = given.disk.operations.length;
      await given.maintenance.enforceRetention();
      await given.maintenance.compact();
      assert.equal(given.disk.operations.length, before);
    },
    {},
    { isValid: () => false, confirm: () => false, verify: () => false },
  );
});

for (const [intervalMs, firstMs] of [[1000, 1000], [300_000, 30_000]]) {
  Deno.test(`Retention checks every ${intervalMs} ms start after ${firstMs} ms, and end when the broker stops`, async () => {
    await withMaintenance(async (given) => {
      const { broker, maintenance, clock } = given;
      await topic(given, "t", { "retention.ms": "1000" });
      await put(given, "t", ["a"], clock.nowMs - DAY);
      const log = await logOf(broker, "t");
      maintenance.start();
      clock.advance(firstMs - 1);
      await settled();
      assert.equal(log.logStartOffset, 0);
      clock.advance(1);
      await until(() => log.logStartOffset === 1, "the first check");
      await maintenance.stop();
      await put(given, "t", ["b"], clock.nowMs - DAY);
      clock.advance(10 * intervalMs);
      await settled();
      assert.equal(log.logStartOffset, 1);
    }, { "log.retention.check.interval.ms": intervalMs });
  });
}

Deno.test("Compaction and verification first run a minute after the start, however long their pauses are", async () => {
  await withMaintenance(async ({ maintenance, clock }) => {
    const runs: string[] = [];
    for (const task of ["compact", "verify"] as const) maintenance[task] = () => Promise.resolve(void runs.push(task));
    maintenance.start();
    for (const expected of [["compact", "verify"], []]) {
      clock.advance(60_000);
      await settled();
      assert.deepEqual(runs.splice(0).sort(), expected);
    }
    await maintenance.stop();
  }, { "log.cleaner.backoff.ms": DAY });
});

Deno.test("Compaction that was paused by a long backoff resumes when that is lowered", async () => {
  await withMaintenance(async (given) => {
    const { broker, maintenance, clock, lines } = given;
    await topic(given, "t", { "cleanup.policy": "compact", "segment.bytes": "600" });
    await put(given, "t", ["a", "b", "a", "b", "a"], clock.nowMs);
    maintenance.start();
    broker.config.replaceAltered("dynamic-default", new Map([["log.cleaner.backoff.ms", 10_000]]));
    clock.advance(15_000);
    await until(() => {
      clock.advance(1);
      return lines.some(({ message }) => message === "compacted");
    }, "the compaction");
    await maintenance.stop();
  }, { "log.cleaner.backoff.ms": 100 * DAY });
});

/** Compacts what is due; a rest takes a turn of the event loop. */
async function compact({ broker, maintenance, clock }: Given): Promise<void> {
  let isOver = false;
  const compacting = maintenance.compact().finally(() => isOver = true);
  while (!isOver) {
    // A takeover must not run into its timeout.
    if (![...broker.partitions.all()].some(({ state }) => state === "opening")) clock.advance(1);
    await new Promise((resolve) => setTimeout(resolve));
  }
  await compacting;
}

/** Lets what was begun go on for some turns of the event loop. */
async function settled(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise((resolve) => setTimeout(resolve));
}

Deno.test("Retention deletes nothing if the topic's cached settings are outdated or cannot be reread", async () => {
  await withMaintenance(async (given) => {
    const { broker, maintenance, clock, disk } = given;
    await topic(given, "t", { "retention.ms": "1000" });
    await put(given, "t", ["a"], clock.nowMs - DAY);
    disk.hook = failing("readFile", /\.config\.json/);
    await maintenance.enforceRetention();
    disk.hook = () => {};
    clock.advance(1000);
    await Deno.writeTextFile(`${broker.dataFolders[0]}/t/.config.json`, '{"retentionMs": -1}');
    await maintenance.enforceRetention();
    assert.equal((await logOf(broker, "t")).logStartOffset, 0);
  });
});

Deno.test("Retention uses the copy of a topic's settings file if the original is unreadable", async () => {
  await withMaintenance(async (given) => {
    const { broker, maintenance, clock, disk } = given;
    await topic(given, "t", { "retention.ms": "1000" });
    await put(given, "t", ["a"], clock.nowMs - DAY);
    const { version } = broker.topics;
    disk.hook = failing("readFile", /\.config\.json$/);
    await maintenance.enforceRetention();
    assert.deepEqual([(await logOf(broker, "t")).logStartOffset, broker.topics.version], [1, version]);
  });
});

Deno.test("Retention does not apply an outdated retention.ms to records that expire during the check", async () => {
  await withMaintenance(async (given) => {
    const { broker, maintenance, clock, disk } = given;
    await topic(given, "t", { "retention.ms": `${DAY}` });
    // The age of a record without a timestamp is that of its file.
    await put(given, "t", ["a"], -1);
    await Deno.writeTextFile(`${broker.dataFolders[0]}/t/.config.json`, '{"retentionMs": -1}');
    disk.hook = (operation, path) => void (operation === "stat" && path.endsWith(".log") && clock.advance(2 * DAY));
    await maintenance.enforceRetention();
    assert.equal((await logOf(broker, "t")).logStartOffset, 0);
  });
});

Deno.test("A retention check of many open partitions yields to the event loop", async () => {
  await withMaintenance(async ({ broker, maintenance }) => {
    await createTopic(broker, { name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] });
    const partition = broker.partitions.get("t", 0)!;
    await partition.log();
    broker.partitions.all = () => Array(1000).fill(partition).values();
    let othersRan = false;
    void yieldToEventLoop().then(() => othersRan = true);
    await maintenance.enforceRetention();
    assert.ok(othersRan);
    Reflect.deleteProperty(broker.partitions, "all");
  });
});

Deno.test("A retention check skips a partition that hangs for a session timeout", async () => {
  await withMaintenance(async (given) => {
    const { clock, disk, broker, maintenance } = given;
    for (const name of ["sick", "well"]) {
      await topic(given, name, { "retention.ms": `${DAY}` });
      await put(given, name, ["a"], clock.nowMs - 2 * DAY);
    }
    const hangs = Promise.withResolvers<void>();
    const wakes = Promise.withResolvers<void>();
    disk.hook = (operation, path) =>
      operation === "remove" && /sick.*log$/.test(path) ? (hangs.resolve(), wakes.promise) : undefined;
    void maintenance.enforceRetention();
    await hangs.promise;
    clock.advance(broker.config.get("broker.session.timeout.ms"));
    const log = await logOf(broker, "well");
    await until(() => log.logStartOffset === 1, "retention").finally(wakes.resolve);
    await until(() => given.lines.length === 2, "both removals");
  });
});

Deno.test("Retention checks list an unopened partition's files only once, until its settings change", async () => {
  await withMaintenance(async ({ broker, disk, clock, maintenance }) => {
    await createTopic(broker, { name: "t", numPartitions: 10, replicationFactor: 1, assignments: [], configs: [] });
    await disk.settled();
    const reads = async (afterMs: number) => {
      clock.advance(afterMs);
      disk.operations.length = 0;
      await maintenance.enforceRetention();
      return disk.operations.filter((operation) => /^list \d+$/.test(operation)).length;
    };
    assert.deepEqual([await reads(0), await reads(300_000)], [10, 0]);
    await broker.topics.configure(broker.topics.get("t")!, () => new Map([["retention.ms", 1]]));
    assert.equal(await reads(0), 10);
  });
});

for (const isOpen of [true, false]) {
  Deno.test(`Verification finds corrupt segments of an ${isOpen ? "open" : "unopened"} partition, at the set rate`, async () => {
    await withMaintenance(async (first) => {
      await topic(first, "t", { "segment.bytes": "600" });
      await put(first, "t", [..."abcdefg"], first.clock.nowMs);
      const { leaderEpoch } = await logOf(first.broker, "t");
      const { broker, maintenance, clock, lines } = isOpen ? first : await first.restart();
      const partition = broker.partitions.get("t", 0)!;
      const pathOf = (offset: number) => `${partition.folder}/${segmentStem(leaderEpoch, offset)}.log`;
      const schedule = clock.schedule.bind(clock);
      let pauses = 0;
      clock.schedule = (delayMs, fire) => {
        if (delayMs === 4000) queueMicrotask(() => (pauses++, clock.advance(delayMs)));
        return schedule(delayMs, fire);
      };
      await maintenance.verify();
      assert.deepEqual([lines, pauses], [[], isOpen ? 3 : 5], "each file and listing counts as 4 MiB");

      damage(pathOf(0), 100);
      Deno.truncateSync(pathOf(4), Deno.statSync(pathOf(4)).size / 2);
      await maintenance.verify();
      assert.notEqual(partition.openLog, null);
      await partition.heal({
        backups: () => [],
        storedExtent: () => Promise.resolve(undefined),
        hasFreeSpace: () => Promise.resolve(true),
      });
      const lost = () => partition.damage.lost.map(({ firstOffset, endOffset }) => [firstOffset, endOffset]);
      assert.deepEqual(lost(), [[0, 1], [4, 6]]);
      const request = { offset: 0, maxBytes: 1 << 20, minOneBatch: true, limit: "highWatermark" } as const;
      assert.equal((await (await logOf(broker, "t")).read(request)).kind, "refused");

      await (await logOf(broker, "t")).deleteRecords(1);
      assert.deepEqual(lost(), [[4, 6]]);
    });
  });
}
