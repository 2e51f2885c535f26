import assert from "node:assert/strict";
import { storedCompaction } from "../../../lib/cluster/topics/stored_policy.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("A topic's own cleanup policy comes before the cluster's dynamic one, and that before its static one", () =>
  withFolder(async (data) => {
    for (const folder of ["t", "__cluster/configs"]) await Deno.mkdir(`${data}/${folder}`, { recursive: true });
    const compactsWith = async (path: string, json: object) => {
      await Deno.writeTextFile(`${data}/${path}`, JSON.stringify(json));
      return (await storedCompaction(realDisk, data))(`${data}/t`);
    };
    const defaults = (policy: string) => ({ version: 1, settings: { "log.cleanup.policy": policy } });
    assert.equal(await compactsWith("t/.config.json", {}), false);
    assert.equal(await compactsWith("__cluster/configs/static.json", defaults("compact")), true);
    assert.equal(await compactsWith("__cluster/configs/brokers.json", defaults("delete")), false);
    assert.equal(await compactsWith("t/.config.json", { cleanupPolicy: ["compact"] }), true);
  }));
