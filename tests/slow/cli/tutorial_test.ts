/** The tutorial's commands, as they are written. They use fixed ports, so they get a network of their own. */

import assert from "node:assert/strict";
import { mayHaveOwnRoot, OwnRoot } from "../../support/processes/own_root.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { codeBlocks } from "../../support/source/markdown.ts";
import { readSource } from "../../support/source/source_files.ts";

const ignore = !mayHaveOwnRoot() ||
  !isAvailable("a network namespace (iproute2)", succeeds("unshare", "--net", "ip", "link", "set", "lo", "up"));

Deno.test("The tutorial's records survive a kill, a deletion and the loss of the volume", { ignore }, async () => {
  using root = new OwnRoot();
  const script = codeBlocks(readSource("docs/getting-started/three-brokers.md"), "sh").join("")
    // A degraded cluster gives the exit code 1.
    .replace(/^kaas health$/gm, "$& || true");
  Deno.writeTextFileSync(`${root.folder}/tutorial`, `ip link set lo up\n${script}`);
  // With their own process IDs, all brokers end when the script does.
  const output = await root.run(`mkdir /data/empty; cd /data/empty; export XDG_CONFIG_HOME=/data/config
    unshare --net --pid --fork --mount-proc --propagation unchanged bash -e ${root.folder}/tutorial`);
  assert.equal(output.match(/^first$/gm)?.length, 3, output);
  assert.equal(output.match(/^second$/gm)?.length, 3, output);
});
