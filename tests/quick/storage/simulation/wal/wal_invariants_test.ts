/** Bugs are imitated by changing the pieces that a log gives to the write-ahead log. */

import assert from "node:assert/strict";
import type { CommittedPiece } from "../../../../../lib/storage/wal/wal_log.ts";
import { type WalNode, WalWorld } from "./wal_world.ts";

function falsifyNextPiece({ wal }: WalNode, falsify: (piece: CommittedPiece) => CommittedPiece): void {
  const enqueue = wal.enqueue.bind(wal);
  wal.enqueue = (log) => {
    const takePiece = log.takePiece.bind(log);
    log.takePiece = (nowMs) => falsify(takePiece(nowMs)!);
    wal.enqueue = enqueue;
    enqueue(log);
  };
}

Deno.test("A WAL whose invariant is violated changes no file any more, and its logs sync their segments", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  const files = await world.walFiles();
  falsifyNextPiece(leader, (piece) => ({ ...piece, length: piece.length + 1 }));
  assert.equal(await leader.write(), 4);
  assert.match(leader.counters.violation!, /a piece is in memory/);
  await world.pass(60_000, 1000);
  assert.equal(await leader.write(), 4);
  await leader.stop();
  assert.deepEqual(await world.walFiles(), files);
  await world.survivesCrash();
});

Deno.test("A log whose invariant is violated does not fail the other logs of its commit", async () => {
  const { leader } = await WalWorld.create();
  await leader.write();
  falsifyNextPiece(leader, (piece) => ({ ...piece, endOffset: piece.endOffset + 1 }));
  assert.equal(await leader.write(), 3);
  assert.deepEqual(leader.logs.map(({ highWatermark }) => highWatermark), [1, 2, 2, 2]);
  assert.equal(leader.logs[0].stalled?.kind, "invariant");
});
