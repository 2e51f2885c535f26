/** No command touches a data folder of an unknown format. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { systemRandom } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { clusterIdOf } from "../../../lib/cluster/membership/cluster_id.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { requireKnownFormat } from "../../../lib/volume/state/format_version.ts";
import { run } from "../../support/processes/command_line.ts";
import { replaceJson } from "../../support/volumes/json_files.ts";
import { writeRustFolder } from "../../support/volumes/rust_folder.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const commands = [
  "broker --listen 127.0.0.1:0 --data DIR",
  "broker --secure --listen 127.0.0.1:0 --data DIR",
  "controller --data DIR",
  "admin cluster --data DIR",
  "admin brokers --data DIR",
  "admin partitions --data DIR",
  "admin drain 1 --cancel --data DIR",
  "admin rebalance --data DIR",
  "admin users delete alice --data DIR",
  "admin acls list --data DIR",
  "admin repair --yes --data DIR",
  "admin import-kafka kafka-logs --data DIR",
  "admin inspect-partition t1/0 --data DIR",
  "admin inspect-partition DIR/t1/0",
  "admin check-volume DIR",
];

async function initialize(folder: string): Promise<void> {
  await requireKnownFormat(realDisk, folder);
  await clusterIdOf({
    disk: realDisk,
    random: systemRandom,
    logger: silentLogger,
    clusterFolder: `${folder}/__cluster`,
  });
}

function formatTest(name: string, test: (folder: string, clusterFile: string) => Promise<void>): void {
  Deno.test(name, () =>
    withFolder(async (folder) => {
      await writeRustFolder(folder);
      await initialize(folder);
      await test(folder, `${folder}/__cluster/cluster.json`);
    }));
}

function pathsIn(folder: string): string[] {
  return [folder, ...readdirSync(folder, { recursive: true }).map((name) => `${folder}/${name}`)];
}

function edit(file: string, from: string, to: string): Promise<void> {
  return Deno.writeTextFile(file, Deno.readTextFileSync(file).replace(from, to));
}

async function assertRefused(folder: string, message: RegExp): Promise<void> {
  for (const path of pathsIn(folder)) Deno.utimeSync(path, 1, 1);
  for (const command of commands) {
    const args = command.split(" ").map((word) => word.replace("DIR", folder));
    const { code, err } = await run(args, { nextStopSignal: () => new Promise(() => {}) });
    assert.match(err, message, command);
    assert.equal(code, 1, command);
    assert.deepEqual(pathsIn(folder).filter((path) => Deno.statSync(path).mtime!.getTime() !== 1000), [], command);
  }
}

const unknownFormats: Record<string, (file: string) => Promise<void>> = {
  "a later version": (file) => replaceJson(realDisk, file, { formatVersion: 6, clusterId: "a" }),
  "a later version with other keys": (file) => replaceJson(realDisk, file, { formatVersion: "2.0" }),
  "a later version with a wrong checksum": (file) => edit(file, ": 5", ": 6"),
  "no version": (file) => replaceJson(realDisk, file, { clusterId: "a" }),
};

for (const [what, write] of Object.entries(unknownFormats)) {
  formatTest(`Every command refuses a data format of ${what}, and writes nothing`, async (folder, file) => {
    await write(file);
    await assertRefused(
      folder,
      /^kaas .*unknown data format: .*cluster.json has .*formatVersion.*supports only 1 to 5;.*\n$/,
    );
  });
}

formatTest("A damaged cluster.json that shows no other version is restored, with its version", async (folder, file) => {
  const intact = Deno.readTextFileSync(file);
  assert.equal(JSON.parse(intact).formatVersion, 5);
  for (const damaged of ["{", "formatVersion", "clusterId"]) {
    await edit(file, damaged, "x");
    await initialize(folder);
    assert.equal(Deno.readTextFileSync(file), intact);
  }
});
