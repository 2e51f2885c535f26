/** Brokers in this process that share a folder as their store, and upload changes all the time. */

import assert from "node:assert/strict";
import type { StaticSettings } from "../../../lib/config/broker_config.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { steadyClock } from "../brokers/steady_clock.ts";
import { WireBroker } from "../brokers/wire_broker.ts";
import { committedValues } from "../clients/committed_values.ts";
import { LooseClient } from "../clients/loose_client.ts";
import { TransactionalClient } from "../clients/transactional_client.ts";
import { until } from "../processes/broker_process.ts";
import { admin, archived, follow, pathsIn, temporaryFolder } from "./support.ts";

export const INCREMENT = /\/increments\/[\d-]+$/;

export class Sites extends AsyncDisposableStack {
  readonly store = this.use(temporaryFolder());

  folder(): string {
    return this.use(temporaryFolder()).path;
  }

  /** Starts a broker, and waits for its first increment. */
  async serve(folder = this.folder(), settings: StaticSettings = {}): Promise<Site> {
    const site = await this.start(folder, settings);
    await archived(site);
    await archived(site);
    return site;
  }

  async start(folder: string, settings: StaticSettings = {}): Promise<Site> {
    const faults = { isStoreAway: false, linked: [] as string[] };
    const disk = new Proxy(realDisk, {
      get: (_, name) => {
        const member = Reflect.get(realDisk, name);
        if (typeof member !== "function") return member;
        return (path: string, ...rest: unknown[]) => {
          const isInStore = path.startsWith(this.store.path);
          if (isInStore && faults.isStoreAway) return Promise.reject(new DiskError("io", String(name), path));
          if (name === "link" && !isInStore) faults.linked.push(path);
          return Reflect.apply(member, realDisk, [path, ...rest]);
        };
      },
    });
    const all = { "log.dir": folder, "backup.url": this.store.url, "backup.interval.ms": 20, ...settings };
    const wire = await WireBroker.start(all, { disk });
    let stopping: Promise<void> | undefined;
    const stop = wire.stop.bind(wire);
    return this.use(Object.assign(wire, { data: folder, faults, stop: () => stopping ??= stop() }));
  }

  /** Restores the cluster, and starts a broker that leaves the store alone. */
  async restored(flags = "", from = this.store.url): Promise<Site> {
    const folder = this.folder();
    await admin(`restore ${from} --data ${folder} ${flags}`.trim());
    return await this.start(folder, { "backup.interval.ms": 0 });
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
  readonly faults: { isStoreAway: boolean; readonly linked: string[] };
};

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
export async function textOf(site: Site, topic = "t"): Promise<string> {
  await site.opened(topic);
  return (await committedValues((offset) => site.fetch(topic, offset, { isolationLevel: 1 }))).map((value) =>
    value.trim()
  ).join("");
}

export async function offsetOf({ client }: Site, groupId: string): Promise<number> {
  const fetch = () =>
    new LooseClient(client).call("OffsetFetch", { groupId, topics: [{ name: "t", partitionIndexes: [0] }] }, 7);
  await until(async () => (await fetch()).errorCode === 0, "the group");
  return (await fetch()).topics[0].partitions[0].committedOffset;
}
