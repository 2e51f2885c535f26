import assert from "node:assert/strict";
import { needsLinux } from "../../../support/processes/programs.ts";

const program = `
  import { systemClock } from "${import.meta.resolve("../../../../lib/base/clock.ts")}";
  import { DiskThread } from "${import.meta.resolve("../../../../lib/volume/disk/disk_thread.ts")}";
  const module = "${import.meta.resolve("../../../support/processes/thread.ts")}";
  const thread = new DiskThread(module, systemClock);
  const stat = () => thread.call("stat", "/").then(() => "ok", ({ kind }) => kind);
  const files = [];
  try {
    for (;;) files.push(Deno.openSync("/dev/null"));
  } catch {
    console.log(await stat());
  }
  for (const file of files) file.close();
  console.log(await stat());
  Deno.exit();`;

Deno.test(
  "A DiskThread call fails without free file descriptors, and succeeds once there are some",
  { ignore: needsLinux("a limit of open files") },
  async () => {
    const args = ["-c", 'ulimit -n 256 && exec "$0" eval "$1"', Deno.execPath(), program];
    const { stdout } = await new Deno.Command("sh", { args, stderr: "inherit" }).output();
    assert.equal(new TextDecoder().decode(stdout), "no-descriptor\nok\n");
  },
);
