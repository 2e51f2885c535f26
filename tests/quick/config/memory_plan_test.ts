/** Budgets under a container's memory limit. */

import assert from "node:assert/strict";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import {
  affordableSpareThreads,
  bufferSizes,
  commandSizes,
  fitToMemory,
  FULL_SIZES,
  maxGarbageBytes,
} from "../../../lib/config/memory_plan.ts";
import { MAX_UNPACKED_BYTES } from "../../../lib/protocol/records/compression.ts";
import { FolderResources } from "../../../lib/storage/log/resources.ts";

const MIB = 1 << 20;

Deno.test("fitToMemory rejects a memory limit that is too small, and names the minimum", () => {
  for (const [workers, diskThreads, least] of [[1, 0, 256], [1, 4, 416], [3, 4, 1088]]) {
    const config = BrokerConfig.of({ "num.workers": `${workers}` });
    assert.throws(() => fitToMemory(config, least * MIB - 1, diskThreads), new RegExp(`at least ${least} MiB`));
    assert.equal(fitToMemory(config, least * MIB, diskThreads).get("client.memory.max.bytes"), 48 * MIB);
  }
});

Deno.test("fitToMemory needs 128 MiB more when backups are enabled", () => {
  const config = BrokerConfig.of({ "backup.url": "s3://backups" });
  for (const [diskThreads, least] of [[0, 384], [4, 544]]) {
    assert.throws(() => fitToMemory(config, least * MIB - 1, diskThreads), new RegExp(`at least ${least} MiB`));
    assert.equal(fitToMemory(config, least * MIB, diskThreads).get("client.memory.max.bytes"), 48 * MIB);
  }
});

Deno.test("fitToMemory lowers defaults under a small limit, never raises them, and keeps explicit settings", () => {
  const config = BrokerConfig.of({ "log.cleaner.dedupe.buffer.size": 100 * MIB });
  const small = fitToMemory(config, 256 * MIB, 0);
  assert.equal(small.get("log.cleaner.dedupe.buffer.size"), 100 * MIB);
  assert.equal(small.get("socket.request.max.bytes"), 36 * MIB);
  assert.equal(small.get("max.connections"), 1024);
  assert.equal(maxGarbageBytes(small), 16 * MIB);
  assert.equal(new FolderResources(bufferSizes(small).logs).at("data/t/0").tails.maxPendingBytes, 8 * MIB);
  assert.equal(affordableSpareThreads(small), 0);
  const large = fitToMemory(config, 16_384 * MIB, 0);
  for (const name of ["client.memory.max.bytes", "socket.request.max.bytes"] as const) {
    assert.equal(large.get(name), config.get(name));
  }
  assert.deepEqual(
    [bufferSizes(large), bufferSizes(config), maxGarbageBytes(config)],
    [FULL_SIZES, FULL_SIZES, Infinity],
  );
});

Deno.test("The buffers of a restore or a standby are sized by the container's memory limit", () => {
  assert.deepEqual([128, 384, 1824, Infinity].map((mib) => commandSizes(mib * MIB).stores), [
    { objectsAtOnce: 1, cacheBytes: 8 * MIB, maxGarbageBytes: 8 * MIB },
    { objectsAtOnce: 1, cacheBytes: 8 * MIB, maxGarbageBytes: 8 * MIB },
    { objectsAtOnce: 8, cacheBytes: 32 * MIB, maxGarbageBytes: 128 * MIB },
    { objectsAtOnce: 8, cacheBytes: 64 * MIB, maxGarbageBytes: Infinity },
  ]);
});

Deno.test("A produced batch may decompress to MAX_UNPACKED_BYTES by default, and to 4 MiB in a 256 MiB broker", () => {
  assert.equal(FULL_SIZES.producedBatchBytes, MAX_UNPACKED_BYTES);
  assert.equal(bufferSizes(fitToMemory(BrokerConfig.of({}), 256 * MIB, 0)).producedBatchBytes, 4 * MIB);
});
