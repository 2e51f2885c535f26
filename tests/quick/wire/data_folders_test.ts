/** A broker with several data folders: one that hangs, and one that is to get nothing new. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { alterCordoned, withTwoFolders } from "../../support/brokers/two_folders.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { HookedDisk } from "../storage/support.ts";

Deno.test("A hung data folder blocks only its own producers, who get REQUEST_TIMED_OUT once its buffer is full", async () => {
  const disk = new HookedDisk();
  const letGo = Promise.withResolvers<void>();
  await withTwoFolders(
    async ({ wire, home, other }) => {
      assert.equal(await alterCordoned(wire, [home]), ErrorCode.NONE);
      await wire.createTopic("hangs");
      assert.equal(await alterCordoned(wire, [other]), ErrorCode.NONE);
      await wire.createTopic("works");
      const batch = () => buildBatch({ timestamp: Date.now(), records: [{ value: "x".repeat(1_000_000) }] });
      for (const topic of ["hangs", "works"]) await wire.append(topic, batch());

      disk.hook = (_, path) => path.startsWith(`${other}/`) ? letGo.promise : undefined;
      const replies = [];
      for (let i = 0; i < 30; i++) {
        replies.push(wire.produce("hangs", batch(), { timeoutMs: 1, client: await wire.connect() }));
      }
      assert.equal((await Promise.race(replies)).errorCode, ErrorCode.REQUEST_TIMED_OUT);
      await wire.append("works", batch());

      letGo.resolve();
      disk.hook = () => {};
      const taken = (await Promise.all(replies)).filter(({ errorCode }) => errorCode === ErrorCode.NONE).length;
      assert.ok(taken > 15 && taken < 30, `${taken} batches were taken`);
      assert.equal((await wire.listOffset("hangs", -1)).offset, 1 + taken, "what was refused is not stored");
      await wire.append("hangs", batch());
    },
    undefined,
    { disk },
  );
});

Deno.test("A cordoned data folder is reported as such, gets no new partitions, and serves those it has", async () => {
  await withTwoFolders(async ({ wire, home, other, described }) => {
    await wire.createTopic("t", {}, 4);
    assert.deepEqual((await described()).map(({ isCordoned, partitions }) => [isCordoned, partitions.length]), [
      [false, 2],
      [false, 2],
    ]);
    assert.equal(await alterCordoned(wire, ["/nowhere"]), ErrorCode.INVALID_REQUEST);
    assert.equal(await alterCordoned(wire, [other]), ErrorCode.NONE);
    await wire.createTopic("u", {}, 3);
    assert.deepEqual(
      (await described()).map(({ folder, isCordoned, partitions }) => [folder, isCordoned, partitions.length]),
      [[home, false, 5], [other, true, 2]],
    );
    for (const partition of [0, 1, 2, 3]) await wire.append("t", { records: [{ value: "v" }] }, { partition });
    assert.equal(await alterCordoned(wire, ["*"]), ErrorCode.NONE);
    await assert.rejects(wire.createTopic("w"), /every data folder is cordoned/);
  });
});

Deno.test("A broker whose first data folder is not the cluster's first refuses to start, and writes nothing", async () => {
  await withTwoFolders(async ({ wire, home, other }) => {
    const start = (...folders: string[]) => WireBroker.start({ "log.dirs": folders, "node.id": 1 });
    await assert.rejects(start(other, home), /home holds the state of a cluster: list it as the first data folder/);
    await assert.rejects(
      start(`${home}-new`, home),
      /home holds the state of a cluster: list it as the first data folder/,
    );
    await assert.rejects(start(other), /other is an additional data folder of a cluster/);
    for (const path of [`${other}/__cluster`, `${home}-new`, `${home}/.kaas-folder.json`]) {
      await assert.rejects(Deno.stat(path), Deno.errors.NotFound);
    }
    await wire.createTopic(".kaas-folder.json");
    await assert.rejects(start(`${home}-new`, home), /list it as the first data folder/);
  });
});
