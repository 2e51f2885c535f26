import assert from "node:assert/strict";
import { clusterPath, isCopied } from "../../../lib/volume/layout.ts";
import type { StateFormat } from "../../../lib/volume/state/state_file.ts";

Deno.test("Backups copy only the listed control files, and no path that escapes with ..", () => {
  const kindsOf = (path: string) =>
    (["snapshot", "increment"] as const).filter((kind) => isCopied(`__cluster/${path}`, kind));
  for (const path of ["acls.json", "tokens.json.copy", "configs/quotas.json", "secure/ca.pem"]) {
    assert.deepEqual(kindsOf(path), ["snapshot", "increment"], path);
  }
  assert.deepEqual(kindsOf("producer_ids/0"), ["snapshot"]);
  for (const path of ["cluster.json", "secure/admin.properties", "configs", "configs/..", "configs/a/../../../b"]) {
    assert.deepEqual(kindsOf(path), [], path);
  }
});

Deno.test("A path without a backup rule fails the type check", () => {
  // @ts-expect-error the layout lacks this name
  clusterPath("data", "roles.json");
  // @ts-expect-error the layout lacks this name
  const _format: StateFormat<object> = { name: "roles.json", isPrivate: true, initial: {}, parse: Object, apply() {} };
});
