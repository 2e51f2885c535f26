import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { GroupCommit } from "../../../../lib/storage/log/group_commit.ts";

/** A log whose commits end when the test says so. */
class Target {
  logEndOffset = 0;
  highWatermark = 0;
  readonly rounds: { endOffset: number; end: (code: ErrorCode) => void }[] = [];
  readonly commit = () => new Promise<ErrorCode>((end) => void this.rounds.push({ endOffset: this.logEndOffset, end }));

  append(): number {
    return ++this.logEndOffset;
  }
}

/** Resolves to the outcome of the round that the append has asked for. */
function appendTo(target: Target, commit: GroupCommit): Promise<ErrorCode> {
  target.append();
  return commit.coveringRound ?? commit.round();
}

async function settledOf(promises: Promise<ErrorCode>[]): Promise<(ErrorCode | "waits")[]> {
  for (let turn = 0; turn < 20; turn++) await null;
  return await Promise.all(promises.map((promise) => Promise.race([promise, Promise.resolve("waits" as const)])));
}

Deno.test("GroupCommit syncs concurrent appends in one round", async () => {
  const target = new Target();
  const commit = new GroupCommit(target, target.commit);
  await settledOf([appendTo(target, commit), appendTo(target, commit)]);
  assert.deepEqual(target.rounds.map((round) => round.endOffset), [2]);
});

Deno.test("GroupCommit syncs all appends that arrive during a round in the next round", async () => {
  const target = new Target();
  const commit = new GroupCommit(target, target.commit);
  const waiting = [appendTo(target, commit)];
  await settledOf([]);
  for (let i = 0; i < 10; i++) waiting.push(appendTo(target, commit));
  assert.deepEqual(target.rounds.map((round) => round.endOffset), [1]);
  target.rounds[0].end(ErrorCode.NONE);
  assert.deepEqual(await settledOf(waiting), [0, ...new Array(10).fill("waits")]);
  assert.deepEqual(target.rounds.map((round) => round.endOffset), [1, 11]);
  target.rounds[1].end(ErrorCode.NONE);
  assert.deepEqual(await settledOf(waiting), new Array(11).fill(0));
  await commit.idle();
});

Deno.test("GroupCommit acknowledges no append with a round that began before it", async () => {
  const target = new Target();
  const commit = new GroupCommit(target, target.commit);
  target.append();
  commit.request();
  await settledOf([]);
  const late = appendTo(target, commit);
  target.rounds[0].end(ErrorCode.NONE);
  assert.deepEqual(await settledOf([late]), ["waits"]);
  target.rounds[1].end(ErrorCode.NONE);
  assert.deepEqual(await settledOf([late]), [0]);
});

Deno.test("GroupCommit does not sync a log that is durable", async () => {
  const target = new Target();
  target.logEndOffset = target.highWatermark = 5;
  const commit = new GroupCommit(target, target.commit);
  commit.request();
  await settledOf([]);
  assert.equal(target.rounds.length, 0);
});

Deno.test("GroupCommit never syncs again after a failure, and fails all that was not durable", async () => {
  const target = new Target();
  const commit = new GroupCommit(target, target.commit);
  const first = appendTo(target, commit);
  await settledOf([]);
  const second = appendTo(target, commit);
  target.rounds[0].end(ErrorCode.KAFKA_STORAGE_ERROR);
  const failed = ErrorCode.KAFKA_STORAGE_ERROR;
  assert.deepEqual(await settledOf([first, second]), [failed, failed]);
  assert.deepEqual(await settledOf([appendTo(target, commit), commit.round()]), [failed, failed]);
  commit.request();
  assert.equal(target.rounds.length, 1);
  await commit.idle();
});

Deno.test("GroupCommit fails pending waiters when it is stopped", async () => {
  const target = new Target();
  const commit = new GroupCommit(target, target.commit);
  const waiting = [appendTo(target, commit)];
  await settledOf([]);
  waiting.push(appendTo(target, commit));
  commit.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER);
  const gone = ErrorCode.NOT_LEADER_OR_FOLLOWER;
  assert.deepEqual(await settledOf(waiting), [gone, gone]);
  target.rounds[0].end(ErrorCode.NONE);
  await commit.idle();
  assert.deepEqual(await settledOf([commit.round()]), [gone]);
});

Deno.test("GroupCommit runs a forced round even if everything is durable", async () => {
  const target = new Target();
  const commit = new GroupCommit(target, target.commit);
  const round = commit.round();
  await settledOf([]);
  target.rounds[0].end(ErrorCode.NONE);
  assert.deepEqual(await settledOf([round]), [0]);
});
