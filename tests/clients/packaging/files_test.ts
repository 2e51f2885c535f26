/** The workflow and the systemd unit, as their own tools judge them, and the npm manifest. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { readSource } from "../../support/source/source_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const tools = installedFolder("deploy-tools");
const hasSystemd = isAvailable("systemd-analyze", succeeds("systemd-analyze", "--version"));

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

Deno.test("package.json has the version of deno.json", () => {
  assert.equal(JSON.parse(readSource("package.json")).version, JSON.parse(readSource("deno.json")).version);
});
