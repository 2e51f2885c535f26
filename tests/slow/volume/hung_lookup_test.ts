import assert from "node:assert/strict";
import { canInjectFaults, InjectedFaults } from "../../support/volumes/injected_faults.ts";

const SCRIPT = `
  import { realDisk } from "${import.meta.resolve("../../../lib/volume/disk/real_disk.ts")}";
  const path = "/hung-partition/file";
  const opens = ["read", "write", "create"].map((mode) => realDisk.open(path, mode));
  setTimeout(() => Deno.exit(0), 200);
  await Promise.race([...opens, realDisk.readFile(path)]);`;

Deno.test(
  "A lookup that hangs does not block the thread that opens the file",
  { ignore: !canInjectFaults },
  async () => {
    using faults = new InjectedFaults();
    faults.start("hang lookups", "/hung-partition/");
    const { code } = await new Deno.Command(Deno.execPath(), {
      // With all permissions, Deno would not resolve the path.
      args: ["run", "--allow-read", "--allow-write", `data:text/javascript,${encodeURIComponent(SCRIPT)}`],
      env: faults.environment,
      signal: AbortSignal.timeout(20_000),
    }).spawn().status;
    assert.equal(code, 0);
  },
);
