/** The ways to install kaas without its package file, and every command as the bundler leaves it. */

import assert from "node:assert/strict";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { documentedInstalls, NpmProject } from "../../support/processes/npm_package.ts";
import { freePort } from "../../support/processes/ports.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { allCommands } from "../../support/source/command_reference.ts";
import { codeBlocks } from "../../support/source/markdown.ts";
import { readSource } from "../../support/source/source_files.ts";

const hasTools = isAvailable("npm and git", succeeds("npm", "--version") && succeeds("git", "--version"));
const node = installedFolder("node");

/** A line for bash that must succeed; or, for a command that has nothing to act on here, with its own refusal. */
type Use = string | readonly [line: string, refusal: RegExp];

const FILES = `echo '"int"' >int.avsc; echo '"long"' >long.avsc; echo t,0,0 >offsets.csv
  echo 'log.retention.hours: 24' >kaas.yaml; echo secret >password; mkdir backup kafka volume
  echo '{"schemas": []}' >schemas.json
  echo '{apiVersion: kafka.strimzi.io/v1beta2, kind: KafkaTopic, metadata: {name: t}, spec: {partitions: 3}}' >strimzi.yaml`;

const WHILE_SERVING: readonly Use[] = [
  "kaas completion bash",
  "kaas topics create t gone",
  "echo hello | kaas produce t",
  "kaas consume t --group g --count 1 | grep -x hello",
  "kaas topics list",
  "kaas topics alter t --config retention.ms=30d",
  "kaas topics describe t",
  "kaas topics delete gone --yes",
  "kaas topics deleted",
  "kaas topics undelete gone",
  "kaas snapshots create s",
  "kaas snapshots list",
  "kaas snapshots schedule",
  "kaas topics clone t copy",
  "kaas topics restore t --snapshot s",
  "kaas snapshots delete s --yes",
  "kaas groups list",
  "kaas groups describe g",
  "kaas groups reset-offsets g --from-file offsets.csv",
  ["kaas groups redrive g", /no dead-letter topic/],
  "kaas groups delete-offsets g --topic t",
  "kaas groups delete g",
  "kaas schemas import schemas.json",
  "kaas schemas register n int.avsc",
  "kaas schemas check n long.avsc",
  "kaas schemas list",
  "kaas schemas show n",
  "kaas schemas compare n 1 1",
  "kaas schemas compatibility",
  "kaas schemas delete n --yes",
  "kaas transactions list",
  ["kaas transactions describe x", /no such transactional id/],
  ["kaas transactions abort x --yes", /no such transactional id/],
  "kaas transactions find-hanging",
  "kaas configs alter --topic t --set retention.ms=1d",
  "kaas configs describe --topic t",
  "kaas erase t --filter offset==0 --yes",
  "kaas delete-records --topic copy --before-offset end --yes",
  "kaas users create ann --password-file password",
  "kaas users set-password ann --password-file password",
  "kaas users list",
  "kaas users delete ann",
  "kaas quotas alter --user ann --set producer_byte_rate=1000",
  "kaas quotas list",
  "kaas certificates create tls --host localhost",
  "kaas certificates show tls/ca.pem",
  "kaas profiles create p -b $KAAS_BOOTSTRAP",
  "kaas profiles use p",
  "kaas profiles list",
  "kaas profiles delete p",
  "kaas perf --duration 100ms --rate 100",
  "kaas clients",
  "kaas cluster",
  "kaas brokers",
  "kaas partitions",
  "kaas drain 0 --status",
  ["kaas forget 7", /no broker 7/],
  "kaas rebalance --dry-run",
  "kaas backup run",
  "kaas backup status",
  "kaas backup verify",
  "kaas health",
];

const AFTERWARDS: readonly Use[] = [
  "kaas acls allow ann --topic t --read --data data",
  "kaas acls deny ann --topic copy --read --data data",
  "kaas acls list --data data",
  "kaas acls test ann --topic t --read --data data",
  "kaas acls remove ann --topic t --read --yes --data data",
  `echo '{"method":"start"}' | kaas test-broker | grep bootstrap`,
  "kaas inspect-partition t/0 --data data --verify",
  "kaas dump-segment data/t/0/*.log --records",
  "kaas repair --data data",
  "kaas free-space --data data",
  "kaas check-volume volume --seconds 1",
  'kaas restore "$BACKUP" --data restored --drill',
  'kaas standby "$BACKUP" --data second --once',
  "kaas promote --data second --wait 1s --yes",
  'kaas diverged "$BACKUP" --data data',
  'kaas backup delete "$BACKUP/$(ls backup | grep -m1 -F .)" --accept-data-loss --yes',
  ["kaas import-kafka kafka --data imported", /has no meta.properties/],
  "kaas import-strimzi strimzi.yaml | grep 'apiVersion: kaas.dev'",
];

function pathsOf(command: CommandUnknownOpts): string[] {
  if (command.commands.length === 0) return [command.name()];
  return command.commands.flatMap(pathsOf).map((path) => `${command.name()} ${path}`);
}

Deno.test("Every command has a use that runs from the bundle", () => {
  const lines = ["kaas broker", "kaas controller", ...[...WHILE_SERVING, ...AFTERWARDS].map((use) => [use].flat()[0])];
  const isUsed = (path: string) => lines.some((line) => `${line} `.includes(`kaas ${path} `));
  assert.deepEqual(allCommands().flatMap(pathsOf).filter((path) => !isUsed(path)), []);
});

Deno.test("npm 12 installs kaas from a git URL, with empty caches", { ignore: !hasTools || !node }, async (t) => {
  using project = new NpmProject();
  const install = `${await project.npm12(node!)}echo {} >package.json; ${
    documentedInstalls(await project.gitUrl()).local
  }`;
  // The build begins with empty caches, as on a new machine. What it has built must do without them.
  const caches = { DENO_DIR: `${project.folder}/caches/deno`, npm_config_cache: `${project.folder}/caches/npm` };
  await project.says(`${install}; rm -rf origin caches`, caches);

  await t.step("it serves a record and the console", () => project.checkCommand("npx --offline kaas"));

  await t.step("kaas/testing starts a broker", async () => {
    const script = 'require("kaas/testing").startKaas().then((kaas) => (console.log(kaas.bootstrap), kaas.stop()))';
    assert.match(await project.says(`node -e '${script}'`), /:\d+\n$/);
  });

  const setUp = `export KAAS_BOOTSTRAP=localhost:${freePort()} XDG_CONFIG_HOME="$PWD/config"
    BACKUP="file://$PWD/backup"; exec 2>&1\n`;
  const run = async (uses: readonly Use[]) => {
    for (const use of uses) {
      if (typeof use === "string") await t.step(use, async () => void await project.says(setUp + use));
      else await t.step(use[0], async () => assert.match(await project.says(`${setUp}! ${use[0]}`), use[1]));
    }
  };
  await project.says(FILES);
  {
    const broker = 'kaas broker --data data --config kaas.yaml --listen $KAAS_BOOTSTRAP --set "backup.url=$BACKUP"';
    await using _ = await project.serving(`${setUp}exec ${broker}`, /kaas broker started/);
    await run(WHILE_SERVING);
    await using _controller = await project.serving("exec kaas controller --data data", /controller started/);
  }
  await run(AFTERWARDS);
});

Deno.test("deno install makes a command that serves a record and the console", async () => {
  using project = new NpmProject();
  await project.copyCheckout("clone");
  const blocks = codeBlocks(readSource("docs/getting-started/quick-start.md"), "sh");
  const install = blocks.find((block) => block.startsWith("deno install"));
  const environment = { DENO_INSTALL_ROOT: `${project.folder}/installed` };
  await project.says(`cd clone; ${install}`, environment);
  await project.checkCommand("kaas", { PATH: `${project.folder}/installed/bin:${Deno.env.get("PATH")}` });
});
