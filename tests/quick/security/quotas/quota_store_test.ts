import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { QuotaStore } from "../../../../lib/security/quotas/quota_store.ts";
import { QuotaTable } from "../../../../lib/security/quotas/quota_table.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../../support/brokers/cluster_state.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { readJson, replaceJson } from "../../../support/volumes/json_files.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

const clock = new SimulatedClock();

async function withQuotaStores(test: (open: () => Promise<QuotaStore>, folder: string) => Promise<void>) {
  using temporary = temporaryFolder();
  const folder = temporary.path;
  const options = stateOptions({ disk: realDisk, clock, dataFolder: folder });
  await Deno.mkdir(`${folder}/__cluster`);
  const opened: QuotaStore[] = [];
  try {
    await test(async () => {
      const store = await QuotaStore.load(options);
      opened.push(store);
      return store;
    }, folder);
  } finally {
    for (const store of opened) store.stop();
    await options.lock.stop();
  }
}

const set = (user: string | null, value: number) => (present: QuotaTable) => {
  const outcome = present.altered({ user }, [{ key: "producer_byte_rate", value, remove: false }]);
  assert.ok(outcome instanceof QuotaTable);
  return outcome;
};
const rateOf = ({ table }: QuotaStore, user: string) => table.find("producer_byte_rate", user, "")?.rate;

Deno.test("A successful QuotaStore.alter() takes effect and survives a restart", async () => {
  await withQuotaStores(async (open) => {
    const store = await open();
    assert.equal(await store.alter(set("u", 10)), null);
    assert.equal(await store.alter(set(null, 20)), null);
    for (const present of [store, await open()]) {
      assert.equal(rateOf(present, "u"), 10);
      assert.equal(rateOf(present, "v"), 20);
    }
  });
});

Deno.test("QuotaStore.alter() preserves an earlier change by another broker", async () => {
  await withQuotaStores(async (open) => {
    const here = await open();
    const there = await open();
    await here.alter(set("u", 1));
    await there.alter(set("v", 2));
    assert.deepEqual([rateOf(there, "u"), rateOf(there, "v")], [1, 2]);
  });
});

Deno.test("QuotaStore picks up quotas that another broker sets or removes", async () => {
  await withQuotaStores(async (open) => {
    const here = await open();
    const there = await open();
    there.start();
    await here.alter(set("u", 1));
    await until(() => {
      clock.advance(1000);
      return rateOf(there, "u") === 1;
    }, "the alteration to be known");
    await here.alter((present) => {
      const outcome = present.altered({ user: "u" }, [{ key: "producer_byte_rate", value: 0, remove: true }]);
      assert.ok(outcome instanceof QuotaTable);
      return outcome;
    });
    await until(() => {
      clock.advance(1000);
      return rateOf(there, "u") === undefined;
    }, "the removal to be known");
  });
});

Deno.test("QuotaStore ignores unknown quota keys and entity types, and keeps them in its file", async () => {
  await withQuotaStores(async (open, folder) => {
    const path = `${folder}/__cluster/configs/quotas.json`;
    await realDisk.makeFolder(`${folder}/__cluster/configs`);
    const stored = [
      { user: "u", values: { producer_byte_rate: 5, moon_phase: 3 } },
      { moon: "m", values: { moon_phase: 1 } },
    ];
    await replaceJson(realDisk, path, { version: 1, quotas: stored });
    const store = await open();
    assert.equal(rateOf(store, "u"), 5);
    await store.alter(set("v", 6));
    const { quotas } = await readJson(realDisk, path, (json) => json as { quotas: unknown[] }) ?? { quotas: [] };
    assert.deepEqual(quotas, [
      { user: "u", values: { producer_byte_rate: 5 } },
      { user: "v", values: { producer_byte_rate: 6 } },
      { user: "u", values: { moon_phase: 3 } },
      { moon: "m", values: { moon_phase: 1 } },
    ]);
    assert.equal(rateOf(await open(), "u"), 5);
  });
});

Deno.test("QuotaStore.alter() returns KAFKA_STORAGE_ERROR and changes nothing if the write fails", async () => {
  await withQuotaStores(async (open, folder) => {
    const store = await open();
    await Deno.writeTextFile(`${folder}/__cluster/configs`, "a file where the folder should be");
    assert.equal((await store.alter(set("u", 1)))?.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(rateOf(store, "u"), undefined);
  });
});
