/** Other programs' entries in a data folder. `tests/slow/volume/foreign_files_test.ts` has them with real permissions. */

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { findAllStubs } from "../../../lib/backup/volume_stubs.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { createDefaultTopic } from "../../../lib/broker/handlers/shared/topic_creation.ts";
import { dataFoldersOf } from "../../../lib/config/data_folder_settings.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { ownNames, removeOwnEntries, topicFolders } from "../../../lib/volume/own_entries.ts";
import { withAdminBroker } from "../../support/brokers/admin_broker.ts";
import { LockingTopicStore } from "../../support/brokers/cluster_state.ts";
import { beforeEachCall } from "../../support/volumes/intercept.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { ManualClock } from "../storage/support.ts";

const topicId = "11111111-1111-4111-8111-111111111111";

function write(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${folder}/${name}`), { recursive: true });
    writeFileSync(`${folder}/${name}`, text);
  }
}

Deno.test("An unreadable folder is passed over, unless the assignment names it or is damaged", () =>
  withFolder(async (dataFolder) => {
    write(dataFolder, { "t/.topic-id.json": JSON.stringify({ topicId }), "locked/a": "", "git/origin.remote": "" });
    const disk = beforeEachCall(realDisk, (operation, path) => {
      if (path.startsWith(`${dataFolder}/locked`)) throw new DiskError("permission", operation, path);
    });
    const random = { next: () => 0.5, uuid: () => topicId };
    const store = new LockingTopicStore({ disk, dataFolder, clock: new ManualClock(), random, logger: silentLogger });
    assert.deepEqual((await store.scan()).map(({ name }) => name), ["t"]);
    assert.deepEqual(await topicFolders(disk, dataFolder), ["t"]);
    assert.deepEqual(await findAllStubs(disk, [dataFolder]), []);

    for (const assignment of [JSON.stringify({ topics: [{ name: "locked", topicId }] }), "damaged"]) {
      write(dataFolder, { "__cluster/assignment.json": assignment });
      await assert.rejects(store.scan(), { kind: "permission" });
      await assert.rejects(findAllStubs(disk, [dataFolder]), { kind: "permission" });
    }
  }));

Deno.test("The removal of kaas's entries can be repeated after a failure at any step, and keeps all others", () =>
  withFolder(async (folder) => {
    write(folder, { ".env": "", "years/2024/a": "" });
    for (let steps = 0, hasFailed = true; hasFailed; steps++) {
      write(folder, { "__cluster/a": "", ".deleted/t/a": "", ".ballast@0": "", "t/.topic-id.json": "", "t/0/a": "" });
      let left = steps;
      const failing = beforeEachCall(realDisk, (operation, path) => {
        if (left-- === 0) throw new DiskError("io", operation, path);
      });
      hasFailed = await removeOwnEntries(failing, folder, await ownNames(realDisk, folder)).then(
        () => false,
        () => true,
      );
      await removeOwnEntries(realDisk, folder, await ownNames(realDisk, folder));
      assert.deepEqual(readdirSync(folder).sort(), [".env", "years"]);
    }
  }));

Deno.test("A copy of a topic's folder is not served, and does not take the topic's id", () =>
  withAdminBroker(async (broker, restart) => {
    await createDefaultTopic(broker, "t");
    const { topicId } = broker.topics.get("t")!;
    const [folder] = dataFoldersOf(broker.config);
    cpSync(`${folder}/t`, `${folder}/t.bak`, { recursive: true });
    await broker.topics.reload("t.bak");
    for (const { topics } of [broker, await restart()]) {
      assert.deepEqual([topics.size, topics.getById(topicId)?.name], [1, "t"]);
    }
  }));

Deno.test("A copy of a topic's folder is not kaas's, also while that topic is deleted and kept", () =>
  withFolder(async (dataFolder) => {
    const id = JSON.stringify({ topicId });
    const assignment = JSON.stringify({ topics: [{ name: "t", topicId }] });
    write(dataFolder, { "t/.topic-id.json": id, "t.bak/.topic-id.json": id, "__cluster/assignment.json": assignment });
    assert.deepEqual(await topicFolders(realDisk, dataFolder), ["t"]);
    mkdirSync(`${dataFolder}/.deleted`);
    renameSync(`${dataFolder}/t`, `${dataFolder}/.deleted/t-${topicId}`);
    const random = { next: () => 0.5, uuid: () => topicId };
    const store = new LockingTopicStore({ disk: realDisk, dataFolder, clock: new ManualClock(), random });
    assert.deepEqual([await topicFolders(realDisk, dataFolder), await store.scan()], [[], []]);
  }));

Deno.test("In an additional data folder, a folder that is named like a topic id is kaas's only if it has partitions", () =>
  withFolder(async (folder) => {
    const photos = topicId.replace("1", "2");
    write(folder, { [`${topicId}/0/a`]: "", [`${photos}/photo.jpg`]: "" });
    assert.deepEqual(await topicFolders(realDisk, folder), []);
    write(folder, { ".kaas-folder.json": "" });
    assert.deepEqual(await topicFolders(realDisk, folder), [topicId]);
  }));
