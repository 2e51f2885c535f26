/** In-process brokers that share a folder as their object store, and make incremental backups continuously. */

import assert from "node:assert/strict";
import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import type { PromotionOptions } from "../../../lib/backup/standby/promotion.ts";
import { type Clock, systemRandom } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import type { StaticSettings } from "../../../lib/config/broker_config.ts";
import { FULL_SIZES } from "../../../lib/config/memory_plan.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { type Disk, DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { steadyClock } from "../brokers/steady_clock.ts";
import { WireBroker } from "../brokers/wire_broker.ts";
import { committedValues } from "../clients/committed_values.ts";
import { LooseClient } from "../clients/loose_client.ts";
import { TransactionalClient } from "../clients/transactional_client.ts";
import { admin } from "../processes/admin.ts";
import { until } from "../processes/broker_process.ts";
import { beforeEachCall } from "../volumes/intercept.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { archived, follow, pathsIn } from "./support.ts";

export const INCREMENT = /\/increments\/[\d-]+$/;

export class Sites extends AsyncDisposableStack {
  readonly store = this.use(temporaryFolder());

  /** @param speed how much faster than real time the brokers' timers run */
  constructor(private readonly speed = 1) {
    super();
  }

  folder(): string {
    return this.use(temporaryFolder()).path;
  }

  /** Starts a broker, and waits for its first incremental backup. */
  async serve(folder = this.folder(), settings: StaticSettings = {}): Promise<Site> {
    const site = await this.start(folder, settings);
    await archived(site);
    await archived(site);
    return site;
  }

  async start(folder: string, settings: StaticSettings = {}): Promise<Site> {
    const faults = { isStoreAway: false, storeStall: null as Promise<void> | null, linked: [] as string[] };
    const disk = beforeEachCall(realDisk, (operation, path) => {
      const isInStore = path.startsWith(this.store.path);
      if (isInStore && faults.isStoreAway) throw new DiskError("io", operation, path);
      if (operation === "link" && !isInStore) faults.linked.push(path);
      return isInStore && faults.storeStall;
    });
    const all = { "log.dir": folder, "backup.url": this.store.url, "backup.interval.ms": 20, ...settings };
    const patient = this.speed > 1 ? { "broker.session.timeout.ms": 600_000, "backup.request.timeout.ms": 1e6 } : {};
    const wire = await WireBroker.start({ ...patient, ...all }, { disk, clock: fastClock(this.speed) });
    return this.use(Object.assign(wire, { data: folder, faults }));
  }

  /** Restores the cluster as a drill, and starts a broker on that. */
  async restored(flags = "", from = this.store.url): Promise<Site> {
    const folder = this.folder();
    await admin(`restore ${from} --data ${folder} --drill ${flags}`.trim());
    return await this.start(folder);
  }

  /** Returns the folder of a new standby. */
  async standby(): Promise<string> {
    const folder = this.folder();
    await follow(`${this.store.url} --data ${folder}`);
    return folder;
  }

  objects(pattern: RegExp): string[] {
    return pathsIn(this.store.path, pattern);
  }
}

export type Site = WireBroker & {
  readonly data: string;
  /** Calls to the object store wait for `storeStall`. */
  readonly faults: { isStoreAway: boolean; storeStall: Promise<void> | null; readonly linked: string[] };
};

/** Returns a clock whose timers run `speed` times faster. Its wall clock runs at normal speed. */
export function fastClock(speed: number): Clock {
  return {
    wallMs: () => steadyClock.wallMs(),
    monotonicMs: () => steadyClock.monotonicMs() * speed,
    schedule: (delayMs, fire) => steadyClock.schedule(delayMs / speed, fire),
  };
}

/** Returns the options of a promotion that waits for no old site, and asks nothing. */
export function promotionOptions(dataFolder: string, disk: Disk = realDisk): PromotionOptions {
  return {
    disk,
    clock: steadyClock,
    random: systemRandom,
    logger: silentLogger,
    dataFolder,
    access: { environment: {}, timeoutMs: 60_000, sizes: FULL_SIZES.stores },
    progress: new SharedProgress(),
    waitMs: 0,
    confirmed: "all",
    requireConsent: assert.fail,
  };
}

/** Begins a transaction that writes `value` to topic `t`, and commits offset 1 for the group `value`. */
export async function transaction(site: Site, value: string): Promise<TransactionalClient> {
  const client = new TransactionalClient(
    { clock: steadyClock, topicIdOf: () => ZERO_UUID, at: () => site.client },
    value,
    2,
  );
  await until(async () => await client.init({ timeoutMs: 600_000 }) === 0, "a producer ID");
  assert.equal(await client.produce("t", 0, [value]), 0);
  await until(async () => await client.commitOffset(value, "t", 0, 1) === 0, "the offset");
  return client;
}

/** Returns the committed values of a topic, joined. */
export async function textOf(site: Site, topic = "t", firstOffset = 0): Promise<string> {
  await site.opened(topic);
  return (await committedValues((offset) => site.fetch(topic, Math.max(offset, firstOffset), { isolationLevel: 1 })))
    .map((value) => value.trim()).join("");
}

export async function offsetOf({ client }: Site, groupId: string): Promise<number> {
  const fetch = () =>
    new LooseClient(client).call("OffsetFetch", { groupId, topics: [{ name: "t", partitionIndexes: [0] }] }, 7);
  await until(async () => (await fetch()).errorCode === 0, "the group");
  return (await fetch()).topics[0].partitions[0].committedOffset;
}
