import assert from "node:assert/strict";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { FolderMoves } from "../../../lib/partitions/folder_moves.ts";
import { Partitions } from "../../../lib/partitions/partitions.ts";
import { systemClock } from "../../../lib/clock.ts";
import { realDisk } from "../../../lib/disk/real_disk.ts";
import { ErrorCode } from "../../../lib/errors.ts";
import { silentLogger } from "../../../lib/observability/logger.ts";
import { buildBatch } from "../../../lib/records/record.ts";
import { DataFolders } from "../../../lib/topics/data_folders.ts";
import { defaultLogConfig } from "../../../lib/storage/log/log_config.ts";
import { until } from "../../support/processes/broker_process.ts";

const ID = "00000000-0000-4000-8000-000000000001";

async function world(
  test: (world: {
    readonly root: string;
    readonly partitions: Partitions;
    readonly moves: FolderMoves;
    readonly ledOn: string[];
    readonly folders: DataFolders;
    readonly config: BrokerConfig;
    placeOf(index: number): Promise<string>;
  }) => Promise<void>,
): Promise<void> {
  const root = await Deno.makeTempDir();
  await Deno.mkdir(`${root}/base/__cluster`, { recursive: true });
  const base = { disk: realDisk, clock: systemClock, logger: silentLogger };
  const paths = [`${root}/base`, `${root}/other`];
  const folders = await DataFolders.open({ ...base, paths, clusterId: "c" });
  const partitions = new Partitions({
    ...base,
    logConfigOf: () => defaultLogConfig,
    locate: async (homePlace, topicId) => (await folders.locate(homePlace, topicId)).place,
  });
  const config = BrokerConfig.of({ "log.dirs": paths });
  const ledOn: string[] = [];
  const moves = new FolderMoves({
    ...base,
    ...{ config, folders, partitions, session: { isValid: () => true, confirm: () => true } },
    onLedOn: (topic, index) => void ledOn.push(`${topic}/${index}`),
  });
  const placeOf = async (index: number) => (await folders.locate(`${root}/base/t/${index}`, ID)).place;
  try {
    await test({ root, partitions, moves, ledOn, folders, config, placeOf });
  } finally {
    await moves.stop();
    await partitions.relinquishAll();
    await Deno.remove(root, { recursive: true });
  }
}

Deno.test("A partition that is led moves, is led on under its epoch at its new place, and says so", async () => {
  await world(async ({ root, partitions, moves, ledOn, placeOf }) => {
    await Deno.mkdir(`${root}/base/t/0`, { recursive: true });
    const before = partitions.lead("t", 0, `${root}/base/t/0`, 4, ID);
    const log = await before.log();
    assert.ok(typeof log === "object");
    const outcome = log.append(buildBatch({ timestamp: 1, records: [{ value: "x" }] }), 1);
    assert.ok(outcome.kind === "appended");
    await log.durable(outcome.ticket);
    assert.equal(await moves.wish("t", 0, `${root}/other/`), ErrorCode.NONE, "with or without a slash at the end");
    await until(() => ledOn.length === 1, "the move");
    assert.equal(await placeOf(0), `${root}/other/${ID}/0`);
    const after = partitions.get("t", 0)!;
    assert.deepEqual([after === before, after.leaderEpoch], [false, 4]);
    const moved = await after.log();
    assert.ok(typeof moved === "object");
    assert.equal(moved.logEndOffset, 1);
    assert.equal(await moves.wish("t", 0, `${root}/other`), ErrorCode.NONE, "it is there already");
    assert.deepEqual([...moves.to(`${root}/other`)], []);
  });
});

Deno.test("What is not led here yet is moved when it is; unknown and unusable folders are refused", async () => {
  await world(async ({ root, partitions, moves, ledOn, placeOf }) => {
    assert.equal(await moves.wish("t", 1, "/nowhere"), ErrorCode.LOG_DIR_NOT_FOUND);
    assert.equal(await moves.wish("t", 1, `${root}/other`), ErrorCode.NONE);
    assert.deepEqual([...moves.to(`${root}/other`)], [], "it is nobody's yet");
    await Deno.mkdir(`${root}/base/t/1`, { recursive: true });
    partitions.lead("t", 1, `${root}/base/t/1`, 0, ID);
    await until(() => ledOn.includes("t/1"), "the move");
    assert.equal(await placeOf(1), `${root}/other/${ID}/1`);
    await Deno.remove(`${root}/other/.kaas-folder.json`);
    assert.equal(await moves.wish("t", 1, `${root}/other`), ErrorCode.KAFKA_STORAGE_ERROR);
  });
});

Deno.test("Nothing is moved to a cordoned folder", async () => {
  await world(async ({ root, moves, config }) => {
    config.replaceAltered("dynamic-default", new Map([["cordoned.log.dirs", [`${root}/other`]]]));
    assert.equal(await moves.wish("t", 0, `${root}/other`), ErrorCode.INVALID_REPLICA_ASSIGNMENT);
    config.replaceAltered("dynamic-default", new Map());
    assert.equal(await moves.wish("t", 0, `${root}/other`), ErrorCode.NONE);
  });
});

Deno.test("A partition that is being handed over to another broker stays in its folder", async () => {
  await world(async ({ root, partitions, moves, ledOn, placeOf }) => {
    await Deno.mkdir(`${root}/base/t/0`, { recursive: true });
    const partition = partitions.lead("t", 0, `${root}/base/t/0`, 4, ID);
    await partition.opened();
    assert.equal(await moves.wish("t", 0, `${root}/other`), ErrorCode.NONE);
    await partition.relinquish({ hasSuccessor: true });
    await until(() => [...moves.to(`${root}/other`)].length === 0, "the end of the move");
    assert.deepEqual([await placeOf(0), ledOn], [`${root}/base/t/0`, []]);
  });
});
