/** Pipes in the place of files, with the permissions that kaas really has. */

import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { startBroker } from "../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const ignore = !isAvailable("bash", succeeds("bash", "--version"));

/** Returns all output of a shell line in which `"$@"` is kaas. */
async function shell(line: string): Promise<string> {
  const args = ["-c", `exec 2>&1; ${line}`, "bash", Deno.execPath(), ...denoArguments()];
  return new TextDecoder().decode((await new Deno.Command("bash", { args, cwd: repositoryFolder }).output()).stdout);
}

Deno.test("--config reads from stdin and other pipes, but a key store must be a regular file", { ignore }, async () => {
  const text = "echo 'num.partitions: many'";
  for (const file of ["-", "/dev/stdin", `<(${text})`, `/proc/self/fd/63 63< <(${text})`]) {
    assert.match(await shell(`${text} | "$@" broker --config ${file}`), /num\.partitions.*"many"/, file);
  }
  await withFolder(async (folder) => {
    const flags = `--data ${folder} --listen SSL=127.0.0.1:0 --set ssl.keystore.location=/dev/stdin`;
    assert.match(await shell(`echo | "$@" broker ${flags}`), /key store .* refuses .* any pipe or device/);
  });
});

Deno.test("produce and --command-config read from pipes, and health --bundle writes to one", { ignore }, async () => {
  const broker = await startBroker();
  await using _ = { [Symbol.asyncDispose]: () => broker.stop() };
  const login = `--command-config <(echo bootstrap.servers=${broker.bootstrap})`;
  await shell(`"$@" topics create t ${login}; echo one | "$@" produce t /dev/stdin <(echo two) ${login}`);
  assert.match(await shell(`"$@" consume t --from start --until end ${login}`), /one\ntwo/);
  assert.match(await shell(`"$@" health --bundle /dev/stdout ${login}`), /kaas_session_valid/);
});

Deno.test("profiles create accepts a placeholder-like password, but no pipe as --token-file", { ignore }, async () => {
  await withFolder(async (folder) => {
    const profiles = `XDG_CONFIG_HOME=${folder} "$@" profiles`;
    await shell(`echo '\${env:b}' | ${profiles} create p -b host:1 --username u --login-password-file /dev/stdin`);
    assert.match(await shell(`${profiles} list`), /\np +host:1/);
    assert.match(await shell(`${profiles} create q -b host:1 --token-file <(echo t)`), /cannot be a pipe/);
  });
});
