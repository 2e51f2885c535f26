/** Backups of a broker whose wall clock was wrong for a while. */

import assert from "node:assert/strict";
import { backupStateFile } from "../../../lib/backup/backup_state.ts";
import type { StaticSettings } from "../../../lib/config/broker_config.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { Sites, textOf } from "../../support/backup/sites.ts";
import { archived, write } from "../../support/backup/support.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const YEAR_MS = 365 * 86_400_000;

/** A broker that makes base backups only on request. Topic `t` has the record "a". */
class Setup extends Sites {
  aheadMs = 0;
  readonly data = this.folder();
  wire!: WireBroker;

  async begin(settings: StaticSettings = {}): Promise<this> {
    const clock = { ...steadyClock, wallMs: () => steadyClock.wallMs() + this.aheadMs };
    const backups = { "backup.url": this.store.url, "backup.interval.ms": 20, "backup.base.interval.ms": 9 * YEAR_MS };
    const all = { ...backups, "log.dir": this.data, "log.retention.ms": -1, ...settings };
    this.wire = this.use(await WireBroker.start(all, { clock }));
    await this.wire.createTopic("t");
    await write(this.wire, "t", "a");
    await admin("backup run", this.wire);
    return this;
  }

  /** Writes a record, and waits for an incremental backup. */
  async writeIncrement(letter: string): Promise<void> {
    await write(this.wire, "t", letter);
    await archived(this.wire);
  }

  async state() {
    return (await backupStateFile(realDisk, this.data).readOrThrow())!;
  }
}

for (const kind of ["a base backup", "an incremental backup"]) {
  Deno.test(`restore --to-datetime passes ${kind} that was made with a clock far ahead`, async () => {
    await using setup = await new Setup().begin();
    const before = await archived(setup.wire);
    setup.aheadMs = YEAR_MS;
    await setup.writeIncrement("b");
    if (kind === "a base backup") await admin("backup run", setup.wire);
    // As after a restart, which is how a clock is often corrected.
    await setup.wire.restart(() => Promise.resolve(void (setup.aheadMs = 0)));
    await setup.wire.opened("t");
    await setup.writeIncrement("c");
    const after = await archived(setup.wire);
    await setup.writeIncrement("d");
    assert.equal(await textOf(await setup.restored(`--to-datetime ${after}`)), "abc");
    assert.equal(await textOf(await setup.restored(`--to-datetime ${before}`)), "a");
  });
}

Deno.test("restore --to-datetime places a base backup that was made with a clock far behind", async () => {
  await using setup = await new Setup().begin({ "log.message.timestamp.after.max.ms": 9 * YEAR_MS });
  const before = await archived(setup.wire);
  setup.aheadMs = YEAR_MS;
  await setup.writeIncrement("b");
  await admin("backup run", setup.wire);
  setup.aheadMs = -YEAR_MS;
  for (const letter of "cd") {
    await setup.writeIncrement(letter);
    await admin("backup run", setup.wire);
  }
  await setup.wire.restart(() => Promise.resolve(void (setup.aheadMs = 0)));
  await setup.wire.opened("t");
  await setup.writeIncrement("e");
  const after = await archived(setup.wire);
  assert.equal(await textOf(await setup.restored(`--to-datetime ${before}`)), "a");
  assert.equal(await textOf(await setup.restored(`--to-datetime ${after}`)), "abcde");
});

Deno.test("A jump of the clock expires no backup, incremental backup or pin", async () => {
  await using setup = await new Setup().begin({ "backup.sweep.interval.ms": 1 });
  const collectGarbage = (seen = new Set()) =>
    until(async () => seen.add((await setup.state()).sweptMs).size > 3, "garbage collections");
  await setup.writeIncrement("b");
  await admin("backup run", setup.wire);
  await admin(`restore ${setup.store.url} --data ${setup.folder()} --drill`);
  await collectGarbage();
  const objects = () => new Set(setup.objects(/\/(backups|increments|pins)\//));
  const before = objects();
  setup.aheadMs = YEAR_MS;
  await setup.writeIncrement("c");
  await admin("backup run", setup.wire);
  await collectGarbage();
  assert.deepEqual([...before.difference(objects())], []);

  // A time from the wrong clock would make every later garbage collection seem overdue.
  setup.aheadMs = 0;
  await until(async () => (await setup.state()).sweptMs < Date.now() + YEAR_MS / 2, "a run by the corrected clock");
});
