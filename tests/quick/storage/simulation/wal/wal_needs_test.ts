/** The sweeper's replay of a deleted topic, which no broker leads. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { silentLogger } from "../../../../../lib/base/observability/logger.ts";
import { walNeeds, type WalNeedsOptions } from "../../../../../lib/broker/partitions/wal/wal_needs.ts";
import { BrokerConfig } from "../../../../../lib/config/broker_config.ts";
import { CHECKPOINT_NAME } from "../../../../../lib/partition_state.ts";
import { DATA, folderOfPartition, WalWorld } from "./wal_world.ts";

Deno.test("The sweep of a deleted compacted topic does not take a merged segment for a lost one", async () => {
  const created = await WalWorld.create({ partitions: 1, config: { compacts: true } });
  const { world } = created;
  let { leader } = created;
  for (const nodeId of [1, 2]) {
    await leader.write();
    await leader.stop();
    leader = await world.node(nodeId).lead();
  }
  await leader.write();
  await world.crash();
  const { disk, clock, random } = world;
  const folder = folderOfPartition(0);
  const paths = async () => (await disk.list(folder)).map(({ name }) => `${folder}/${name}`).sort();
  const [first, second] = (await paths()).filter((path) => path.endsWith(".log"));
  await world.setFile(first, Buffer.concat([await disk.readFile(first), await disk.readFile(second)]));
  for (const path of [second, `${folder}/${CHECKPOINT_NAME}`]) await world.setFile(path, null);

  const store = {
    isPresent: () => false,
    locked: (_name: string, run: () => unknown) => run(),
    deleted: {
      folderOf: () => `${DATA}/t`,
      isKept: () => true,
      read: () => ({ config: { cleanupPolicy: "compact" } }),
    },
  };
  const logger = { ...silentLogger, error: (message: string) => void world.errors.push(message) };
  const options = { disk, clock, random, logger, store, config: BrokerConfig.of(), dataFolder: DATA };
  await world.node(2).wal.sweep(walNeeds(options as unknown as WalNeedsOptions, DATA, () => false));
  assert.deepEqual([world.errors, await world.walFiles(2)], [[], []]);
  const successor = await world.survivesCrash();
  assert.deepEqual(successor.logs[0].lostOffsets, []);
});
