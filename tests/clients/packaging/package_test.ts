/** The npm package as its users get it, and the shells and scripts that call its command. */

import assert from "node:assert/strict";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { checkConsole } from "../../support/processes/console_check.ts";
import { NpmProject } from "../../support/processes/npm_package.ts";
import { freePort } from "../../support/processes/ports.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { checkRegistry } from "../../support/schemas/rest.ts";
import { codeBlocks, commandsIn, sectionOf } from "../../support/source/markdown.ts";
import { readSource, repositoryFolder } from "../../support/source/source_files.ts";

const runners = installedFolder("test-runners");

/** The command for each example. Their timeouts are raised for a busy machine. */
const examples: Record<string, string> = {
  "bun.test.ts": `${runners}/node_modules/@oven/bun-*/bin/bun test --timeout 60000`,
  "deno.test.ts": `cp -r ${runners}/node_modules/{@types,undici-types} node_modules; deno test -A`,
  "jest.test.cjs":
    `NODE_OPTIONS=--experimental-vm-modules ${runners}/node_modules/.bin/jest --testTimeout 60000 --no-cache`,
  "node.test.mjs": "node --test",
  "vitest.test.ts":
    `ln -s ${runners}/node_modules/vitest node_modules; node_modules/vitest/vitest.mjs run --testTimeout 60000`,
};

Deno.test("The npm package installs and runs", { ignore: runners === null }, async (t) => {
  using project = new NpmProject();
  await t.step(
    "the README and the quick start work as written, in a fresh clone with only Node",
    () => quickStart(project),
  );
  await project.add("./kaas-*.tgz kafkajs@2.2.4 @platformatic/kafka@2.12.1");

  for (const { name } of Deno.readDirSync(`${repositoryFolder}deploy/npm/examples`)) {
    await t.step(`example ${name}`, async () => {
      await project.says(`mkdir "for ${name}"; cp -al package.json node_modules "for ${name}"; cd "for ${name}"
        PATH="${installedFolder("node")}:$PATH"
        cp node_modules/kaas/examples/${name} .; ${examples[name]} ./${name}`);
    });
  }

  await t.step("the example service and the cases of kaas/testing pass", async () => {
    // Side by side, since both mostly wait for their clients' default intervals.
    await Promise.all([
      project.says(`cp -r "${repositoryFolder}deploy/npm/billing" .; node --test billing/billing.test.cjs`),
      project.says(`cp "${import.meta.dirname}/testing_cases.cjs" .; KAAS_UNKNOWN=1 node --test testing_cases.cjs`),
    ]);
  });

  await t.step("npx kaas runs a broker and its commands", (t) => commandLine(t, project));
  await t.step("the Testcontainers scripts start a broker that accepts records", () => testcontainers(project));
});

/** Leaves the package's file in the project. Only the port differs from a user's, and that through the environment. */
async function quickStart(project: NpmProject): Promise<void> {
  const [install, start, talk] = codeBlocks(readSource("docs/getting-started/quick-start.md"), "sh");
  const [broker, test, ...untested] = commandsIn(sectionOf("README.md", "Run it"));
  assert.deepEqual(untested, []);
  await project.copyCheckout("user/clone");
  await project.says("mkdir user/bin; ln -s $(type -P node npm npx sh env) user/bin", {});
  const address = `localhost:${freePort()}`;
  const asUser =
    `cd user; unset KAAS_TEST_CLIENTS; export PATH="$PWD/bin" DENO_DIR="$PWD/cache" npm_config_prefix="$PWD" npm_config_prefer_offline=true \\
    npm_config_globalconfig="$(npm config get globalconfig)" npm_config_audit=false KAAS_LISTEN=${address} KAAS_BOOTSTRAP=${address}; cd clone\n`;
  await project.says(asUser + install);
  {
    await using _ = await project.serving(`${asUser}exec ${start}`, /kaas broker started/);
    assert.equal(await project.says(asUser + talk), "hello\n");
  }
  {
    await using _ = await project.serving(`${asUser}exec ${broker}`, /kaas broker started/);
    assert.equal(await project.says(`${asUser}kaas consume greetings`), "hello\n");
  }
  // The whole suite runs anyway, so one file is enough here.
  const oneFile = test.replace("task test", "$& tests/quick/repository/benchmarks_test.ts");
  assert.match(await project.says(asUser + oneFile), /passed, 0 failed/);
  await project.says("mv user/clone/kaas-*.tgz .; rm -r user");
}

async function commandLine(t: Deno.TestContext, project: NpmProject): Promise<void> {
  const bootstrap = `localhost:${freePort()}`;
  const onTerminal = `exec script -qec 'exec npx --offline kaas --listen ${bootstrap}' /dev/null`;
  await using broker = await project.serving(onTerminal, /Try: .*\r\n/);
  const says = (script: string) => project.says(`export KAAS_BOOTSTRAP=${bootstrap}; ${script}`);

  await t.step("the command that the broker suggests at startup works", async () => {
    assert.ok(broker.log().includes(`new cluster, with 0 topics in ${project.folder}/data`), broker.log());
    assert.match(await says(`kaas --listen ${bootstrap} 2>&1 || true`), /choose another with --listen/);
    assert.equal(await project.says(/Try: +(echo hello \| npx kaas .*)/.exec(broker.log())![1]), "hello\n");
  });

  await t.step("a bare kaas prints the help", async () => {
    assert.match(await says("kaas 2>&1 || true"), /Usage: kaas/);
  });

  await t.step("serves the console at the logged URL", () => checkConsole(/Console: +(\S+)/.exec(broker.log())![1]));

  await t.step("serves the schema registry at the logged URL, and produce and consume use it", async () => {
    await checkRegistry(/Schemas: +(\S+)/.exec(broker.log())![1]);
    assert.equal(await says("echo 7 | kaas produce numbers --schema AVRO; kaas consume numbers"), "7\n");
  });

  await t.step("commands pipe a large compressed record, and return the right exit codes", async () => {
    await says("head -c 5000000 /dev/zero >zeros; kaas produce large --whole -z zstd zeros");
    await says("kaas consume large -f %v | cmp - zeros");
    assert.equal(await says("kaas consume large --follow | head -c 1"), "\0");
    assert.match(await says("kaas consume demo 2>&1 >/dev/full || echo $?"), /cannot write the output.*\n1\n$/);
    assert.equal(await says("kaas admin nonsense || echo $?"), "2\n");
  });

  await t.step("a broker stops cleanly when its launcher process is killed", async () => {
    const log = await says(`(echo $BASHPID; exec kaas --data orphan --listen localhost:0) |
      { read pid; grep -q 'broker started'; kill -9 $pid; cat; } || true`);
    assert.match(log, /"stopped"/);
  });

  await t.step(
    "a broker stops cleanly when npx is killed, also if npx's shell does not pass the signal on",
    async () => {
      const log = await says(`printf '#!/bin/sh\\neval "$2"; exit\\n' >shell; chmod +x shell
      (echo $BASHPID; exec npx --offline --script-shell "$PWD/shell" kaas --data orphan --listen localhost:0) |
      { read pid; grep -q 'broker started'; kill $pid; cat; } || true`);
      assert.match(log, /"stopped"/);
    },
  );

  const shells = {
    bash: `eval "$(kaas completion bash)"; COMP_LINE="kaas admin configs alter --topic=de"; COMP_POINT=99
      _kaas kaas de; echo "\${COMPREPLY[@]}"`,
    zsh: `compdef() {}; compadd() { print -n -- \${@:#-*} }; eval "$(kaas completion zsh)"
      words=(kaas consume de); CURRENT=3; PREFIX=de; _kaas; echo`,
    fish: `kaas completion fish | source; complete -C "kaas consume de"`,
  };
  for (const [shell, script] of Object.entries(shells)) {
    await t.step({
      name: `tab completion works in ${shell}`,
      ignore: !isAvailable(shell, succeeds(shell, "--version")),
      fn: async () => assert.equal(await says(`${shell} -c '${script}'`), "demo\n"),
    });
  }
}

/** No Docker engine is needed: the image's scripts are installed under a folder, and get the modules' variables. */
async function testcontainers(project: NpmProject): Promise<void> {
  await project.says(`"${repositoryFolder}deploy/testcontainers/install" image`);
  const outer = freePort();
  const inner = freePort();
  const common = `export PATH="$PWD/image/usr/local/bin:$PATH" KAFKA_LOG_DIRS=$(mktemp -d -p .) KAFKA_BROKER_ID=1 \
    KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:${outer},BROKER://0.0.0.0:${inner} KAFKA_INTER_BROKER_LISTENER_NAME=BROKER \
    KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:${outer},BROKER://container:${inner} \
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT \
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 \
    KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 \
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false; scripts=image/etc/confluent/docker`;
  const kraft = `export CLUSTER_ID=4L6g3nShT-eMCtK--X86sw KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller \
    KAFKA_LISTENERS=$KAFKA_LISTENERS,CONTROLLER://0.0.0.0:${freePort()} KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER \
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094`;
  const starts: [string, RegExp][] = [
    [`${kraft}; image/etc/kafka/docker/run`, /Transitioning from RECOVERY to RUNNING/],
    [
      `${kraft}; . $scripts/bash-config; echo kafka-storage format >>$scripts/configure; $scripts/configure; $scripts/launch`,
      /Kafka Server started/,
    ],
    ["zookeeper-server-start; KAFKA_ZOOKEEPER_CONNECT=localhost:2181 $scripts/run", /\[KafkaServer id=1\] started/],
  ];
  for (const [start, ready] of starts) {
    await using _ = await project.serving(`${common}; ${start}`, ready);
    await project.says(`echo a | kaas produce t --bootstrap localhost:${outer}`);
  }
}
