/** A takeover that meets a pointer of 0.2.0 never takes unread records for absent ones. */

import assert from "node:assert/strict";
import { LegacyWalError, refuseLegacyWals } from "../../../lib/storage/wal/legacy_wal.ts";
import { WalReader } from "../../../lib/storage/wal/wal_reader.ts";
import { realDisk as disk } from "../../../lib/volume/disk/real_disk.ts";
import { replaceJson } from "../../support/volumes/json_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("A WAL of kaas 0.2.0 is rejected if it has records, accepted if empty, and reported as damaged if missing", () =>
  withFolder(async (dataFolder) => {
    const pointer = { epoch: 1, nodeId: 0, manifestId: "77140078", walId: "c29a0449", logId: 1 };
    const read = () => new WalReader().read({ disk, dataFolder }, pointer);
    const folder = `${dataFolder}/.wal@kaas/0`;
    const file = `${folder}/c29a0449-1-0.wal`;
    await Deno.mkdir(folder, { recursive: true });
    assert.deepEqual((await read()).damagedPaths, [folder], "the manifest is lost");

    const files = [{ walId: pointer.walId, sequence: 1, version: 0, bytes: null }];
    await replaceJson(disk, `${folder}/manifest.json`, { folderId: pointer.manifestId, files });
    assert.deepEqual((await read()).damagedPaths, [folder], "the file is lost");

    await Deno.writeTextFile(file, "");
    assert.deepEqual((await read()).damagedPaths, []);
    await refuseLegacyWals(disk, [dataFolder]);

    await Deno.writeTextFile(file, "records");
    await assert.rejects(read(), LegacyWalError);
  }));
