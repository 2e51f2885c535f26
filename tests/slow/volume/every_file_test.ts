/**
 * Each kind of file of a stopped broker is removed, truncated and flipped in turn, and each folder is removed. The restarted
 * broker gives the right answer or a clear error, never a wrong answer.
 */

import assert from "node:assert/strict";
import { cpSync, readdirSync, rmSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from "../../../lib/protocol/messages/describe_transactions.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../lib/protocol/messages/init_producer_id.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../lib/protocol/messages/offset_fetch.ts";
import { checkBatch } from "../../../lib/protocol/records/batch.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { loggedLines, type LogLine } from "../../quick/network/server/toy_broker.ts";
import { damage, HookedDisk } from "../../quick/storage/support.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { batchesOf, batchOf, fetchedValues, WireBroker, type WireOptions } from "../../support/brokers/wire_broker.ts";
import { TransactionalClient } from "../../support/clients/transactional_client.ts";
import { commitOf } from "../../support/groups/group_requests.ts";
import { isHealthy, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const PARTITIONS = [0, 1];
const ERROR_LASTS_MS = 200;
const REFUSED = "refused";

const sizeOf = (path: string) => Deno.statSync(path).size;
const damages: Record<string, (path: string) => void> = {
  removed: (path) => rmSync(path, { recursive: true }),
  emptied: (path) => Deno.truncateSync(path),
  truncated: (path) => Deno.truncateSync(path, sizeOf(path) >> 1),
  flipped: (path) => damage(path, sizeOf(path) >> 1),
};

/** The files and folders that nothing can replace, and the answers that may be refused without them. */
const irreplaceable: [path: RegExp, answers: RegExp][] = [
  [/^(home\/t|other\/[^/]*)\/\d(\/.*\.log)?$|^other\/[^/]*$/, /^partition/],
  [/^home\/__cluster\/groups/, /^offset/],
  [/^home\/__cluster\/transactions/, /^transaction/],
];

/** Writes one partition in each data folder: a deleted record, an abort across two segments, and a commit. */
async function fill(wire: WireBroker): Promise<TransactionalClient> {
  await wire.createTopic("t", { "segment.bytes": "220", "retention.ms": "-1" }, PARTITIONS.length);
  const producer = new TransactionalClient(
    { clock: steadyClock, topicIdOf: () => ZERO_UUID, at: () => wire.client },
    "id",
    1,
  );
  await until(async () => await producer.init() === 0, "a producer id");
  for (const partition of PARTITIONS) await wire.append("t", batchOf(["deleted", "kept"]), { partition });
  for (const value of ["aborted", "committed"]) {
    await until(async () => String(await producer.add("t", PARTITIONS)) === "0,0", "a transaction");
    for (const partition of PARTITIONS) assert.equal(await producer.produce("t", partition, [value]), 0);
    assert.equal(await producer.end(value === "committed"), 0);
  }
  for (const partition of PARTITIONS) {
    await until(async () => (await wire.fetch("t", 0, { partition })).lastStableOffset === 6, "the markers");
  }
  await until(async () => {
    const { topics } = await wire.client.call(
      offsetCommitRequest,
      offsetCommitResponse,
      8,
      commitOf("g", "t", { 0: { offset: 4 } }),
    );
    return topics[0].partitions[0].errorCode === 0;
  }, "the commit");
  for (
    const command of [
      "delete-records --topic t --before-offset 1 --yes",
      "configs alter --all-brokers --set log.retention.ms=-1",
    ]
  ) {
    const { code, err } = await tryAdmin(command, wire);
    assert.equal(code, 0, err);
  }
  return producer;
}

/** Returns the broker's answers by name. Each is a value, or {@link REFUSED} once `hasComplained`. */
async function answersOf(
  wire: WireBroker,
  usedId: number,
  hasComplained: () => boolean,
): Promise<Map<string, unknown>> {
  const answers = new Map<string, unknown>();
  const ask = (name: string, request: () => Promise<[errorCode: number, value: unknown]>) =>
    until(
      async () => {
        const [errorCode, value] = await request();
        answers.set(name, errorCode === ErrorCode.NONE ? value : REFUSED);
        return errorCode === ErrorCode.NONE || errorCode === ErrorCode.CORRUPT_MESSAGE ||
          (errorCode !== ErrorCode.NOT_LEADER_OR_FOLLOWER && errorCode !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS &&
            hasComplained());
      },
      name,
      20_000,
    );
  for (const partition of PARTITIONS) {
    for (let offset = 0; offset <= 6; offset++) {
      await ask(`partition ${partition} at ${offset}`, async () => {
        const { errorCode, records, highWatermark, abortedTransactions } = await wire.fetch("t", offset, {
          partition,
          isolationLevel: 1,
          partitionMaxBytes: 1,
        });
        if (offset === 0 && errorCode === ErrorCode.OFFSET_OUT_OF_RANGE) return [ErrorCode.NONE, "deleted"];
        // Consumers check the CRC.
        if (batchesOf(records).some((batch) => checkBatch(batch, 0) !== "whole")) {
          return [ErrorCode.CORRUPT_MESSAGE, null];
        }
        return [errorCode, [fetchedValues(records), highWatermark, abortedTransactions]];
      });
    }
  }
  await ask("offset", async () => {
    const { errorCode, topics } = await wire.client.call(offsetFetchRequest, offsetFetchResponse, 5, {
      groupId: "g",
      topics: null,
      groups: [],
    });
    return [errorCode, topics];
  });
  await ask("transaction", async () => {
    const { transactionStates: [state] } = await wire.client.call(
      describeTransactionsRequest,
      describeTransactionsResponse,
      0,
      { transactionalIds: ["id"] },
    );
    return state.errorCode === ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
      ? [ErrorCode.NONE, null]
      : [state.errorCode, state.producerId];
  });
  await ask("producer id is new", async () => {
    const { errorCode, producerId } = await wire.client.call(initProducerIdRequest, initProducerIdResponse, 1, {
      transactionalId: null,
      transactionTimeoutMs: 1,
    });
    return [errorCode, producerId !== usedId];
  });
  const { clusterId, topics } = await wire.client.call(metadataRequest, metadataResponse, 12, {
    topics: [{ name: "t", topicId: ZERO_UUID }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: false,
  });
  answers.set("identity", [clusterId, topics[0].topicId, topics[0].partitions.length]);
  answers.set(
    "settings",
    (await tryAdmin("configs describe --topic t", wire)).out.replace(/ +/g, " ").match(/^\S+ \S+ topic/gm),
  );
  answers.set(
    "default retention",
    /log\.retention\.ms +(\S+)/.exec((await tryAdmin("configs describe --all-brokers", wire)).out)?.[1],
  );
  return answers;
}

/** Returns the largest file or folder of each kind, and every segment of the first partition. */
function oneOfEachKind(root: string): string[] {
  const all = readdirSync(root, { recursive: true, encoding: "utf8" }).sort();
  const bytesOf = (path: string) =>
    all.filter((one) => one.startsWith(path)).reduce((sum, one) => sum + sizeOf(`${root}/${one}`), 0);
  const kindOf = (path: string) =>
    /^home\/t\/.*(\d|log|location\.json)$/.test(path)
      ? path
      : path.replace(/^other\/.*\/\d\//, "home/t/0/").replace(/\d+/g, "");
  // Without one of these folders, the topic or the cluster simply does not exist.
  const paths = all.filter((path) => !/^(home(\/t|\/__cluster)?|other)$/.test(path));
  return [...new Map(paths.sort((a, b) => bytesOf(a) - bytesOf(b)).map((path) => [kindOf(path), path])).values()];
}

/** Fills a broker and stops it. `reset` puts a fresh copy of its folders at `live`. */
async function prepare(root: string) {
  const live = `${root}/live`;
  const saved = `${root}/saved`;
  const logged: LogLine[] = [];
  const start = (options: WireOptions = {}) => {
    // Each start gets a new logger, as a process does: a logger holds repeated lines back.
    const { logger } = loggedLines(logged);
    return WireBroker.start({ "node.id": 0, "log.dirs": [`${live}/home`, `${live}/other`] }, { logger, ...options });
  };
  const first = await start();
  const { producerId } = (await fill(first)).identity;
  const right = await answersOf(first, producerId, () => false);
  await first.stop();
  assert.deepEqual(
    [right.get("default retention"), right.get("settings")],
    ["-1", [
      "retention.ms -1 topic",
      "segment.bytes 220 topic",
    ]],
  );
  Deno.renameSync(live, saved);
  const paths = oneOfEachKind(saved);
  for (const kind of [".txnindex", ".location.json", "producer_ids"]) {
    assert.ok(paths.some((path) => path.endsWith(kind)));
  }
  const reset = () => {
    rmSync(live, { recursive: true, force: true });
    cpSync(saved, live, { recursive: true });
    logged.length = 0;
  };
  return { live, saved, paths, logged, producerId, right, start, reset };
}

Deno.test("With any one file missing, truncated or corrupt, the broker returns no wrong data", async (test) => {
  using root = temporaryFolder();
  const { live, saved, paths, logged, producerId, right, start, reset } = await prepare(root.path);
  const hasComplained = () => logged.some(({ level }) => level === "error");
  for (const path of paths) {
    const { isFile, size } = Deno.statSync(`${saved}/${path}`);
    for (const [how, apply] of Object.entries(damages).slice(0, isFile && size > 0 ? undefined : 1)) {
      await test.step(`${path} ${how}`, async () => {
        reset();
        apply(`${live}/${path}`);
        await using wire = await start();
        for (const [name, answer] of await answersOf(wire, producerId, hasComplained)) {
          const mayBeRefused = irreplaceable.some(([paths, answers]) => paths.test(path) && answers.test(name));
          if (answer !== REFUSED || !mayBeRefused) assert.deepEqual([name, answer], [name, right.get(name)]);
        }
      });
    }
  }
});

Deno.test("A passing I/O error on any one file is not reported as a loss, and health recovers", async (test) => {
  using root = temporaryFolder();
  const { live, paths, logged, producerId, right, start, reset } = await prepare(root.path);
  for (const path of paths) {
    await test.step(path, async () => {
      reset();
      const disk = new HookedDisk();
      let endMs: number | undefined;
      disk.hook = (operation, asked) => {
        if (asked !== `${live}/${path}`) return;
        endMs ??= performance.now() + ERROR_LASTS_MS;
        if (performance.now() < endMs) throw new DiskError("io", operation, asked);
      };
      await using wire = await start({ disk }).catch((error) => {
        assert.match(error.message, /: io\b/);
        endMs = 0;
        return start({ disk });
      });
      assert.deepEqual(await answersOf(wire, producerId, () => false), right);
      await until(() => isHealthy(wire), "health to recover", 30_000);
      // A leader that has rebuilt an unreadable index saves it when it stops.
      await until(() => performance.now() >= (endMs ??= 0), "the error to end");
      assert.deepEqual(logged.filter((line) => /lost|damaged|missing/.test(JSON.stringify(line))), []);
    });
  }
});
