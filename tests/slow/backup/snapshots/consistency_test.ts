/**
 * Snapshots of a simulated cluster whose brokers die, are deposed and hand over, while transactions run. The clone of each
 * snapshot must keep the rules of `transaction_rules.ts` for all that was acknowledged before.
 */

import assert from "node:assert/strict";
import type { Snapshot } from "../../../../lib/backup/snapshots/snapshot_store.ts";
import { readCoordinators } from "../../../../lib/backup/snapshots/stored_coordinators.ts";
import { sleep } from "../../../../lib/base/clock.ts";
import { isRefusal } from "../../../../lib/base/errors.ts";
import { refusalOfFailure } from "../../../../lib/broker/backup/snapshots/failures.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { TransactionCluster } from "../../../quick/coordinator/simulation/transactions/transaction_cluster.ts";
import {
  type Attempt,
  checkTransactions,
} from "../../../quick/coordinator/simulation/transactions/transaction_rules.ts";
import { forEachSeed, isReplay, seeds } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";

const SEEDS = 15;
const NODES = 3;
const clients = [{ id: "old", protocol: 1 }, { id: "new", protocol: 2 }, { id: "newer", protocol: 2 }] as const;

function check(cluster: TransactionCluster, { id, topics: [topic] }: Snapshot, acknowledged: ReadonlySet<Attempt>) {
  return cluster.onAnyBroker(async ({ disk, clock, snapshots, recovery }) => {
    await recovery.clone({ topic: topic.name, newName: id, snapshot: id, timeMs: -1, groups: [], validateOnly: false });
    const offsets = (await readCoordinators(disk, snapshots.store.folderOf(id), topic)).offsets;
    await checkTransactions({
      // A clone's own markers raise no epoch, which would fence a producer of the first protocol.
      clients: clients.map(({ id }) => ({ id, protocol: 1 })),
      attempts: cluster.attempts.map((attempt) => ({ ...attempt, acknowledged: acknowledged.has(attempt) })),
      partitions: topic.partitionCount,
      logOf: (index) =>
        takeOverFolder(disk, `data/${id}/${index}`, {
          barrier: noSession,
          clock,
          config: defaultLogConfig,
          leaderEpoch: 2 ** 31 - 1,
        }),
      isUnstable: () => false,
      offsetOf: (group) => Number(offsets.find(({ groupId }) => groupId === group)?.offset ?? 0),
    });
  });
}

Deno.test("A snapshot has every acknowledged transaction with its offsets, and no partial transaction", async () => {
  let count = 0;
  await forEachSeed(SEEDS, async (seed) => {
    const random = new SeededRandom(seed);
    const cluster = new TransactionCluster(random, clients, NODES);
    await cluster.start();
    const taken = new Map<Snapshot, Set<Attempt>>();
    let isWorking = true;
    void (async () => {
      for (; isWorking; await sleep(cluster.clock, random.below(100))) {
        const acknowledged = new Set(cluster.attempts.filter((attempt) => attempt.acknowledged));
        const snapshot = await cluster.onAnyBroker(({ snapshots }) =>
          snapshots.take({ kind: "manual", topics: null }).catch(refusalOfFailure)
        );
        if (snapshot !== null && !isRefusal(snapshot)) taken.set(snapshot, acknowledged);
      }
    })();
    await cluster.work(25, async () => {
      await sleep(cluster.clock, random.below(1500));
      if (random.chance(0.5)) return await cluster.move();
      const node = random.below(NODES);
      await (random.chance(0.5) ? cluster.depose(node) : cluster.kill(node));
      await cluster.restart(node);
    });
    isWorking = false;
    await cluster.finish();
    await cluster.check();
    for (const [snapshot, acknowledged] of taken) await check(cluster, snapshot, acknowledged);
    count += taken.size;
  });
  assert.ok(isReplay || count > 2 * seeds(SEEDS).length, `only ${count} snapshots were taken`);
});

Deno.test("A snapshot succeeds while a broker is unreachable and drained", async () => {
  const cluster = new TransactionCluster(new SeededRandom(1), clients, NODES);
  await cluster.start();
  cluster.makeUnreachable(0);
  await cluster.work(3, () => Promise.resolve());
  await cluster.finish();
  const taking = cluster.onAnyBroker(({ snapshots }) =>
    snapshots.take({ kind: "manual", topics: null }).catch(refusalOfFailure)
  );
  // The retries end within this time.
  for (let round = 0; round < 3; round++) await cluster.finish();
  const snapshot = (await taking)!;
  assert.ok(!isRefusal(snapshot), JSON.stringify(snapshot));
  await check(cluster, snapshot, new Set(cluster.attempts.filter(({ acknowledged }) => acknowledged)));
});
