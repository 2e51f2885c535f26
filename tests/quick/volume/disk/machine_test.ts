import assert from "node:assert/strict";
import {
  isLockFree,
  lockForLife,
  machineIdentity,
  machineLocks,
  sameBoot,
} from "../../../../lib/volume/disk/machine.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

async function withFile(test: (path: string) => Promise<void>): Promise<void> {
  using folder = temporaryFolder();
  const path = `${folder.path}/lock`;
  const { open } = Deno;
  const files: Deno.FsFile[] = [];
  Deno.open = async (...args) => {
    const file = await open(...args);
    files.push(file);
    return file;
  };
  await test(path).finally(() => Deno.open = open);
  await machineLocks.unlock!(path);
  // A wait that has timed out keeps its file open until it gets the lock. The kernel grants the lock in any order, so a
  // free lock does not show that all waits have ended.
  await until(() => files.every(isClosed), "all lock files to be closed");
}

function isClosed(file: Deno.FsFile): boolean {
  try {
    file.statSync();
    return false;
  } catch (error) {
    return error instanceof Deno.errors.BadResource;
  }
}

/** A process that has taken the lock, and keeps it until it is killed. */
async function holder(path: string): Promise<Deno.ChildProcess> {
  const script = `
    import { lockForLife } from ${
      JSON.stringify(new URL("../../../../lib/volume/disk/machine.ts", import.meta.url).href)
    };
    console.log(await lockForLife(${JSON.stringify(path)}, 5000));
    setInterval(() => {}, 60000);`;
  const child = new Deno.Command(Deno.execPath(), {
    args: ["eval", script],
    env: { NO_COLOR: "1" },
    stdin: "null",
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.getReader();
  const { value } = await reader.read();
  assert.equal(new TextDecoder().decode(value).trim(), "locked");
  await reader.cancel();
  return child;
}

Deno.test("A machine's identity matches only the same host and boot", () => {
  const machine = machineIdentity();
  assert.ok(sameBoot(machine, machineIdentity()));
  assert.ok(sameBoot(machine, { ...machine, bootMs: machine.bootMs + 2_000 }), "the uptime is good to some seconds");
  assert.ok(!sameBoot(machine, { ...machine, bootMs: machine.bootMs + 60_000 }), "started anew");
  assert.ok(!sameBoot(machine, { ...machine, host: `${machine.host}-other` }));
});

Deno.test("A file lock is held until its process is killed, and is then free at once", async () => {
  await withFile(async (path) => {
    const child = await holder(path);
    assert.equal(await lockForLife(path, 50), "held");
    assert.equal(await isLockFree(path), false);
    child.kill("SIGKILL");
    await child.status;
    assert.equal(await lockForLife(path, 5_000), "locked");
    assert.equal(await isLockFree(path), false, "this process has it now");
  });
});

Deno.test("A lock that is granted after its timeout is released", async () => {
  await withFile(async (path) => {
    const child = await holder(path);
    assert.equal(await lockForLife(path, 20), "held");
    child.kill("SIGKILL");
    await child.status;
    // The wait that was given up gets the lock now: it does not keep it.
    assert.equal(await lockForLife(path, 5_000), "locked");
  });
});

Deno.test("Probing a lock neither creates its file nor holds the lock", async () => {
  await withFile(async (path) => {
    assert.equal(await isLockFree(path), false, "nothing is known without a file");
    await assert.rejects(Deno.stat(path), Deno.errors.NotFound);
    await Deno.writeTextFile(path, "");
    // A look that takes too long counts as "not free".
    await until(() => isLockFree(path), "the lock to be free");
    await until(() => isLockFree(path), "the lock to be free again");
    assert.equal(await lockForLife(path, 5_000), "locked");
  });
});
