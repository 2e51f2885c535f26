import assert from "node:assert/strict";
import type { Clock } from "../../../lib/base/clock.ts";
import { ErrorCode, refuse } from "../../../lib/base/errors.ts";
import { ConfigStore } from "../../../lib/cluster/broker_config_store.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { ChangeLock } from "../../../lib/volume/state/change_lock.ts";
import { stateOptions } from "../../support/brokers/cluster_state.ts";
import { CachingDisk } from "../../support/simulation/caching_disk.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";
import { readJson, replaceJson } from "../../support/volumes/json_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

async function withConfigStores(
  test: (open: () => Promise<{ store: ConfigStore; config: BrokerConfig }>, folder: string) => Promise<void>,
  clock: Clock = new SimulatedClock(),
) {
  using folder = temporaryFolder();
  const locks: ChangeLock[] = [];
  try {
    await test(async () => {
      const config = BrokerConfig.of();
      const options = stateOptions({ disk: realDisk, clock, dataFolder: folder.path, nodeId: 3 });
      locks.push(options.lock);
      const store = new ConfigStore(options, config, 3);
      await store.load();
      return { store, config };
    }, folder.path);
  } finally {
    for (const lock of locks) await lock.stop();
  }
}

Deno.test("A successful ConfigStore.alter() takes effect and survives a restart", async () => {
  await withConfigStores(async (open) => {
    const { store, config } = await open();
    assert.equal(await store.alter("dynamic-default", () => new Map([["log.retention.ms", 1000]])), null);
    assert.equal(
      await store.alter("dynamic-broker", () => new Map([["log.cleanup.policy", ["compact", "delete"]]])),
      null,
    );
    for (const present of [config, (await open()).config]) {
      assert.equal(present.get("log.retention.ms"), 1000);
      assert.deepEqual(present.get("log.cleanup.policy"), ["compact", "delete"]);
    }
  });
});

Deno.test("A rejected ConfigStore.alter() returns its error, and changes no broker config", async () => {
  await withConfigStores(async (open) => {
    const { store, config } = await open();
    const refusal = refuse(ErrorCode.INVALID_CONFIG, "no");
    assert.equal(await store.alter("dynamic-default", () => refusal), refusal);
    assert.equal(config.altered("dynamic-default").size, 0);
  });
});

Deno.test("Alterations are serialized, and each sees the result of the previous one", async () => {
  await withConfigStores(async (open) => {
    const { store, config } = await open();
    const more = (bytes: number) =>
      store.alter(
        "dynamic-default",
        (present) => new Map([["message.max.bytes", Number(present.get("message.max.bytes") ?? 0) + bytes]]),
      );
    await Promise.all([more(100), more(20), more(3)]);
    assert.equal(config.get("message.max.bytes"), 123);
  });
});

Deno.test("Settings of a newer kaas in the file have no effect and are kept", async () => {
  await withConfigStores(async (open, folder) => {
    await Deno.mkdir(`${folder}/__cluster/configs`, { recursive: true });
    const path = `${folder}/__cluster/configs/brokers.json`;
    await replaceJson(realDisk, path, { version: 1, settings: { "from.the.future": "1", "message.max.bytes": "77" } });
    const { store, config } = await open();
    assert.equal(config.get("message.max.bytes"), 77);
    await store.alter("dynamic-default", (present) => new Map(present).set("message.max.bytes", 88));
    const file = await readJson(realDisk, path, (json) => json as { settings: Record<string, string> });
    assert.deepEqual(file?.settings, { "from.the.future": "1", "message.max.bytes": "88" });
  });
});

Deno.test("Cluster-wide changes by two brokers are merged, and propagate to both", async () => {
  const clock = new SimulatedClock();
  await withConfigStores(async (open) => {
    const one = await open();
    const other = await open();
    one.store.start();
    await one.store.alter("dynamic-default", () => new Map([["message.max.bytes", 77]]));
    await other.store.alter("dynamic-default", (present) => new Map([...present, ["log.retention.ms", 1000]]));
    assert.equal(other.config.get("message.max.bytes"), 77);
    const changed: string[] = [];
    const reached = new Promise<void>((resolve) =>
      one.config.onChange((names) => {
        changed.push(...names);
        resolve();
      })
    );
    await clock.advance(1000);
    await reached;
    assert.deepEqual(changed, ["log.retention.ms"]);
    assert.equal(one.config.get("log.retention.ms"), 1000);
    one.store.stop();
  }, clock);
});

Deno.test("A read-only setting has no effect if a client stored it through a broker that did not know it", async () => {
  await withConfigStores(async (open) => {
    const planted = new Map([["health.anonymous.enable", true]]);
    assert.equal(await (await open()).store.alter("dynamic-default", () => planted), null);
    assert.equal((await open()).config.get("health.anonymous.enable"), false);
  });
});

Deno.test("A reload finds a cluster's first setting, despite a cached lookup of the missing file", async () => {
  const clock = new SimulatedClock();
  await withConfigStores(async (open, dataFolder) => {
    const { store: other } = await open();
    const disk = new CachingDisk(realDisk, clock, 60_000, "all");
    const config = BrokerConfig.of();
    const store = new ConfigStore(stateOptions({ disk, clock, dataFolder, nodeId: 4 }), config, 4);
    await store.load();
    await other.alter("dynamic-default", () => new Map([["log.retention.ms", -1]]));
    await store.reload();
    assert.equal(config.get("log.retention.ms"), -1);
  }, clock);
});
