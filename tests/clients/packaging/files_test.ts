/** The workflow and the systemd unit, as their own tools judge them, and the npm manifest. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { readSource } from "../../support/source/source_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const tools = installedFolder("deploy-tools");
const hasSystemd = isAvailable("systemd-analyze", succeeds("systemd-analyze", "--version"));
const FSTAB_GENERATOR = "/lib/systemd/system-generators/systemd-fstab-generator";
const hasGenerator = isAvailable("systemd-fstab-generator", existsSync(FSTAB_GENERATOR));

Deno.test("actionlint finds no fault in the workflow", { ignore: tools === null }, () => {
  execFileSync(`${tools}/bin/actionlint`, [".github/workflows/ci.yaml", ".github/workflows/task.yaml"], {
    stdio: "inherit",
  });
});

Deno.test(
  "systemd understands the unit, and rates its exposure below 2 of 10",
  { ignore: !hasSystemd },
  () =>
    withFolder(async (folder) => {
      const unit = `${folder}/kaas.service`;
      await Deno.writeTextFile(
        unit,
        readSource("deploy/systemd/kaas.service").replace("/usr/local/bin/kaas", "/bin/true"),
      );
      const { status, stderr } = spawnSync("systemd-analyze", ["verify", unit], { encoding: "utf8" });
      assert.ok(status === 0 && !stderr.includes("kaas.service"), stderr);
      execFileSync("systemd-analyze", ["security", "--offline=true", "--threshold=19", unit]);
    }),
);

Deno.test(
  "systemd waits for the guide's NFS mount without a timeout, and boots meanwhile",
  { ignore: !hasGenerator },
  () =>
    withFolder(async (folder) => {
      const [line] = /nfs\.internal:.*/.exec(readSource("docs/guides/prepare-a-volume.md"))!;
      await Deno.writeTextFile(`${folder}/fstab`, `${line}\n`);
      spawnSync(FSTAB_GENERATOR, [folder, folder, folder], { env: { SYSTEMD_FSTAB: `${folder}/fstab` } });
      const unit = await Deno.readTextFile(`${folder}/var-lib-kaas.mount`);
      assert.match(unit, /^TimeoutSec=infinity$/m);
      assert.match(unit, /^Options=.*retry=10000/m);
      assert.doesNotMatch(unit, /^Before=remote-fs/m);
    }),
);

Deno.test("package.json has the version of deno.json", () => {
  assert.equal(JSON.parse(readSource("package.json")).version, JSON.parse(readSource("deno.json")).version);
});
