/** An import into a simulated volume that loses power after each of its file operations, and is then run again. */

import assert from "node:assert/strict";
import { cutOver } from "../../../lib/admin/import_kafka/from_cluster/import_cluster.ts";
import { Source } from "../../../lib/admin/import_kafka/from_cluster/source.ts";
import { readCoordinators } from "../../../lib/backup/snapshots/stored_coordinators.ts";
import { systemClock as clock, systemRandom as random } from "../../../lib/base/clock.ts";
import { silentLogger as logger } from "../../../lib/base/observability/logger.ts";
import { idFile } from "../../../lib/cluster/topics/topic_files.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { effectiveSettings } from "../../../lib/config/topic_config.ts";
import type { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { recordsIn } from "../../../lib/network/client/record_reader.ts";
import { logConfigOf } from "../../../lib/storage/log/log_config.ts";
import { ChangeLock } from "../../../lib/volume/state/change_lock.ts";
import { write } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { clientAt } from "../../support/clients/cluster_content.ts";
import { commitOffset, succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { forEachSeed } from "../../support/seeds.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../support/take_over.ts";
import { noSession } from "../../support/volumes/no_session.ts";

const dataFolder = "/simulated";
const expected = { values: ["a", "b", "committed"], offsets: [2] };

async function importInto(disk: SimulatedDisk, client: ClusterClient): Promise<void> {
  const lock = new ChangeLock({
    disk,
    clock,
    random,
    logger,
    dataFolder,
    holder: random.uuid(),
    expiryMs: 20,
    isFrozen: () => false,
  });
  const { missing } = await cutOver({
    disk,
    clock,
    random,
    logger,
    lock,
    dataFolder,
    source: new Source(client, { topics: null, excluded: [] }),
    sinceMs: null,
    mayServeOpenly: true,
    copiesQuotas: false,
    hasLogin: false,
    // This spares the wait for a quiet source.
    isSample: true,
    isForced: false,
    rateLimit: Infinity,
    caCerts: [],
    timeoutMs: 60_000,
    signal: new AbortController().signal,
    note() {},
    onCopying() {},
  }).finally(() => lock.stop());
  assert.deepEqual(missing, []);
}

/** Returns what consumers would get of the topic; null if there is no topic. */
async function published(disk: SimulatedDisk): Promise<typeof expected | null> {
  const topicId = (await idFile(disk, `${dataFolder}/t`).read()).value?.topicId;
  if (topicId === undefined) return null;
  const config = logConfigOf(effectiveSettings(new Map(), BrokerConfig.of()), BrokerConfig.of());
  const log = await takeOverFolder(disk, `${dataFolder}/t/0`, {
    barrier: noSession,
    leaderEpoch: 2 ** 31 - 1,
    config,
    clock,
  });
  assert.deepEqual(log.report.tornTail, null);
  const values: string[] = [];
  for (
    const range = { topic: "t", partition: 0, offset: 0, endOffset: log.report.logEndOffset };
    range.offset < range.endOffset;
  ) {
    const read = await log.read({
      offset: range.offset,
      maxBytes: 1 << 20,
      minOneBatch: true,
      limit: "lastStableOffset",
    });
    assert.ok(read.kind === "batches" && read.bytes.length > 0);
    for (
      const { value } of recordsIn(range, { records: read.bytes, abortedTransactions: [...read.abortedTransactions] })
    ) {
      values.push(new TextDecoder().decode(value!).trim());
    }
    read.release();
  }
  await log.relinquish();
  const { offsets } = await readCoordinators(disk, dataFolder, { name: "t", topicId });
  return { values, offsets: offsets.map(({ offset }) => Number(offset)) };
}

Deno.test("After a power failure during an import, a topic is absent or complete, and a rerun completes it", async () => {
  await using source = await WireBroker.start();
  using client = clientAt(source.port);
  await source.createTopic("t", { "segment.bytes": "100000" });
  await write(source, "t", "ab", 70_000);
  const producer = await transactionalAt(source, "x");
  for (const outcome of ["aborted", "committed", "open"]) {
    await succeeds(() => producer.produce("t", 0, [outcome]));
    if (outcome !== "open") await succeeds(() => producer.end(outcome === "committed"));
  }
  await commitOffset(source, "g", "t", 2);

  await forEachSeed(1, async (seed) => {
    for (let operation = 1;; operation++) {
      const first = new SimulatedDisk({ random: new SeededRandom(1000 * seed + operation), clock, syncTurns: 2 });
      first.crashAfter(operation);
      const isDone = await importInto(first, client).then(
        () => true,
        (error) => first.crashed ? false : Promise.reject(error),
      );
      const hasCrashed = first.crashed;
      const disk = first.restart();
      const found = await published(disk);
      if (isDone || found !== null) assert.deepEqual(found, expected, `after operation ${operation}`);
      if (!hasCrashed) return assert.ok(operation > 100);
      await importInto(disk, client);
      assert.deepEqual(await published(disk.restart()), expected, `again after operation ${operation}`);
    }
  });
});
