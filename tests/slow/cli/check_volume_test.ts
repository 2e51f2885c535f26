/** `kaas admin check-volume`: in this process, and as a process of its own with the rights of its task. */

import assert from "node:assert/strict";
import { connectToPeer } from "../../../cli/volume/check_peer.ts";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { FOLDER_PREFIX } from "../../../lib/admin/check_volume/run.ts";
import { formatAddress } from "../../../lib/base/ip_address.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const context = { nextStopSignal: () => new Promise<string>(() => {}) };
const check = (...args: string[]) => run(["admin", "check-volume", "--seconds", "1", ...args], context);
const namesIn = (folder: string) => [...Deno.readDirSync(folder)].map((entry) => entry.name);

/** The command line of the `admin` task. */
function command(...args: string[]): Deno.Command {
  const words = denoArguments("admin", "check-volume", ...args);
  return new Deno.Command(Deno.execPath(), { args: words, cwd: repositoryFolder, stdout: "piped", stderr: "piped" });
}

Deno.test("check-volume prints checks, latencies and a verdict for a usable folder, and exits with 0", () =>
  withFolder(async (folder) => {
    const { code, out, err } = await check(`${folder}/`);
    assert.deepEqual([code, err], [0, ""]);
    assert.match(out, new RegExp(`^folder {8}${folder}\nsecond mount {2}none given: visibility from other machines`));
    assert.match(out, /^check +verdict +finding$/m);
    assert.match(out, /^atomic-rename +pass +[\d,]+ reads during [\d,]+ renames each found a whole file/m);
    assert.match(out, /^latency, ms +count +p50 +p99 +max +verdict +finding$/m);
    assert.match(out, /^write of 16 KiB and fdatasync +\d+( +\d+\.\d+){3} +(pass|warn) /m);
    assert.match(out, /\n\nthis volume can be used[^\n]*\n$/);
    assert.deepEqual(namesIn(folder), []);
  }));

Deno.test("check-volume --json prints one object with a fixed set of keys and checks", () =>
  withFolder(async (folder) => {
    const { code, out } = await check(folder, "--json");
    assert.equal(code, 0);
    const report = JSON.parse(out);
    assert.deepEqual(Object.keys(report), [
      ...["folder", "secondMount", "twoMounts", "usable", "verdict", "checks", "latencies", "leftover"],
      ...["fileSystem", "advice"],
    ]);
    assert.deepEqual(report.checks.map((one: { name: string }) => one.name), [
      ...["writable", "client-waits", "atomic-rename", "exclusive-create", "fsync", "close-to-open", "rename-visible"],
      ...["listing-visible", "top-listing-visible", "claim-visible", "folder-renamed", "folder-removed"],
      ...["append", "delete-while-open", "replace-while-open", "hard-links", "file-names", "locks", "free-space"],
    ]);
    assert.deepEqual(report.latencies.map((one: { name: string }) => one.name), [
      ...["write-sync", "rename-sync", "open-close", "list"],
    ]);
    for (const one of report.checks) {
      assert.deepEqual(Object.keys(one).sort(), ["counts", "finding", "meaning", "name", "verdict"]);
    }
    for (const one of report.latencies) {
      assert.deepEqual(Object.keys(one), ["name", "what", "samples", "p50Ms", "p99Ms", "maxMs", "verdict", "finding"]);
    }
  }));

Deno.test("check-volume exits with 1 for a path that is not a folder, or an invalid --second-mount", () =>
  withFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/file`, "x");
    await Deno.mkdir(`${folder}/a`);
    const cases: [string[], RegExp][] = [
      [[`${folder}/none`], /^kaas admin check-volume: there is no folder .*\/none\n$/],
      [[`${folder}/file`], /^kaas admin check-volume: .*\/file is not a folder\n$/],
      [[folder, "--second-mount", `${folder}/none`], /^kaas admin check-volume: there is no folder .*\/none\n$/],
      [[folder, "--second-mount", `${folder}/a`], /does not show up within 5000 ms .* not two mounts of one folder\n$/],
    ];
    for (const [args, message] of cases) {
      const { code, out, err } = await check(...args);
      assert.deepEqual([code, out], [1, ""], args.join(" "));
      assert.match(err, message);
    }
    assert.deepEqual(namesIn(folder).sort(), ["a", "file"]);
    assert.equal((await check(folder, "--seconds", "0")).code, 2);
  }));

Deno.test("check-volume --serve answers a --peer, and denies access outside the test folder", () =>
  withFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/secret`, "x");
    const address = { host: "127.0.0.1", port: freePort() };
    const serving = check(folder, "--serve", formatAddress(address));
    const { disk, folder: top } = await connectToPeer(address);
    const base = `${top}/${FOLDER_PREFIX}${disk.writerId}`;
    for (const path of [`${top}/secret`, `${base}/../secret`, base, `${base}/`, `${base}/.`]) {
      await assert.rejects(disk.readFile(path), { kind: "permission" });
      await assert.rejects(disk.makeFolder(path), { kind: "permission" });
      await assert.rejects(disk.rename(`${base}/file`, path), { kind: "permission" });
    }
    await assert.rejects(disk.makeFolder(`${base}/folder`), { kind: "not-found" });
    assert.deepEqual(await disk.list(top), []);
    const { usable, twoMounts } = JSON.parse((await check(folder, "--peer", top, "--json")).out);
    assert.deepEqual([usable, twoMounts, (await serving).code, namesIn(folder)], [true, true, 0, ["secret"]]);
  }));

Deno.test("check-volume counts a --second-mount on the same mount as a single mount", () =>
  withFolder(async (folder) => {
    const { code, out } = await check(folder, "--second-mount", `${folder}/.`);
    assert.equal(code, 0);
    assert.match(out, /^second mount {2}.*, which shares the first mount's cache: it counts as one$/m);
  }));

Deno.test("check-volume reports a read-only folder as unusable, and exits with 1", () =>
  withFolder(async (folder) => {
    await Deno.chmod(folder, 0o555);
    // No folder is read-only to root, so that the right to write is what is missing here.
    const asRoot = Deno.uid() === 0;
    const task = denoArguments("admin", "check-volume", folder).filter((flag) => flag !== "--allow-write");
    const ran = asRoot
      ? await new Deno.Command(Deno.execPath(), { args: task, cwd: repositoryFolder, env: { NO_COLOR: "1" } }).output()
      : await command(folder).output();
    const out = new TextDecoder().decode(ran.stdout);
    assert.equal(ran.code, 1);
    assert.match(out, /^writable +FAIL +make folder failed: \w+/m);
    assert.match(out, /^atomic-rename +not tested +nothing can be written$/m);
    assert.match(out, /^consequences\n {2}writable: A broker cannot start/m);
    assert.match(out, /\nthis volume must not be used: writable\n$/);
  }));

Deno.test("check-volume removes its test files and exits with 1 on SIGINT", () =>
  withFolder(async (folder) => {
    const watcher = Deno.watchFs(folder);
    const child = command(folder, "--seconds", "600").spawn();
    // Something of it is there: it is at work.
    for await (const event of watcher) if (event.kind === "create") break;
    child.kill("SIGINT");
    const { code, stdout, stderr } = await child.output();
    const text = new TextDecoder();
    assert.deepEqual([code, text.decode(stdout)], [1, ""]);
    assert.match(
      text.decode(stderr),
      /^SIGINT: removing test files; .*\nkaas admin check-volume: stopped by SIGINT\n$/,
    );
    assert.deepEqual(namesIn(folder), []);
  }));
