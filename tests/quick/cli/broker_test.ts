/**
 * `kaas broker` as a process of its own, with the rights of its task.
 */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import manifest from "../../../deno.json" with { type: "json" };
import { denoFlags } from "../../../deploy/build/deno_flags.ts";
import { admin, adminText } from "../../support/processes/admin.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { brokerCommand, start } from "../../support/processes/broker_task.ts";
import { needsLinux } from "../../support/processes/programs.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("kaas broker logs its listeners and data folder as JSON at startup, and exits with 0 on SIGTERM", async () => {
  await withFolder(async (folder) => {
    const data = `${folder}/new/data`;
    const { child, output, ended } = await start(brokerCommand("--data", data, "--listen", "127.0.0.1:0"));
    const line = JSON.parse(output.trimEnd().split("\n").at(-1)!);
    assert.equal(line.version, manifest.version);
    assert.equal(line.data, data);
    assert.deepEqual([line.topics, line.partitions], [0, 0]);
    assert.ok(line.startMs > 0);
    const [, port] = /^PLAINTEXT:\/\/127\.0\.0\.1:(\d+)$/.exec(line.listeners)!;
    (await Deno.connect({ hostname: "127.0.0.1", port: Number(port) })).close();
    child.kill("SIGTERM");
    const end = await ended();
    assert.equal(end.code, 0);
    assert.deepEqual(end.output.trimEnd().split("\n").slice(-2).map((text) => JSON.parse(text).message), [
      "stopping",
      "stopped",
    ]);
  });
});

Deno.test("kaas broker reads settings from a file and the environment, and exits with 0 on SIGINT", async () => {
  await withFolder(async (folder) => {
    const file = `${folder}/kaas.yaml`;
    await Deno.writeTextFile(
      file,
      `data: ${folder}/from-file\nlisten: [IN=127.0.0.1:0, OUT=127.0.0.1:0]\nlog-format: text\n`,
    );
    const environment = { KAAS_CONFIG: file, KAAS_DATA: `${folder}/from-environment`, KAAS_NUM_PARTITIONS: "3" };
    const { child, output, ended } = await start(brokerCommand(), environment);
    assert.match(output, / INFO {2}kaas broker started {2}/);
    assert.match(output, new RegExp(` data=${folder}/from-environment `));
    assert.match(output, /IN:\/\/127\.0\.0\.1:\d+,OUT:\/\/127\.0\.0\.1:\d+/);
    child.kill("SIGINT");
    assert.equal((await ended()).code, 0);
  });
});

Deno.test("kaas broker exits with 1 and the reason if it cannot use its data folder", async () => {
  await withFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/file`, "");
    const [program, ...args] = brokerCommand("--data", `${folder}/file/data`, "--listen", "127.0.0.1:0");
    const { code, stderr } = await new Deno.Command(program, { args, cwd: repositoryFolder }).output();
    assert.equal(code, 1);
    assert.match(new TextDecoder().decode(stderr), /^kaas broker: cannot start: /m);
  });
});

Deno.test(
  "kaas broker logs an unhandled promise rejection and keeps running",
  { ignore: needsLinux("SIGUSR2") },
  async () => {
    const script = `
    import { startProcess } from ${JSON.stringify(new URL("../../../cli/process.ts", import.meta.url).href)};
    Deno.addSignalListener("SIGUSR2", () => {
      Promise.reject(new Error("nobody waits for this"));
      setTimeout(() => Deno.mkdirSync(new URL("survived", import.meta.url)), 100);
    });
    await startProcess();
  `;
    await withFolder(async (folder) => {
      await Deno.writeTextFile(`${folder}/main.ts`, script);
      const { child, ended } = await start([
        ...[Deno.execPath(), "run", ...denoFlags, "--config", "deno.json", `${folder}/main.ts`, "broker"],
        ...["--data", `${folder}/data`, "--listen", "127.0.0.1:0"],
      ]);
      child.kill("SIGUSR2");
      await until(() => existsSync(`${folder}/survived`), "the broker to survive the failure");
      child.kill("SIGTERM");
      const { code, output, stderr } = await ended();
      assert.match(output, /unexpected failure.*nobody waits for this/);
      assert.match(output, /"message":"stopped"/);
      assert.equal(code, 0, stderr);
    });
  },
);

Deno.test("kaas broker creates the topics of KAFKA_CREATE_TOPICS, and leaves them as they are at the next start", async () => {
  const environment = {
    KAFKA_CREATE_TOPICS: "orders:3:3,prices:1:1:compact",
    KAFKA_PROCESS_ROLES: "broker,controller",
  };
  const broker = await startBroker({ environment });
  try {
    await until(() => broker.logs().includes("kaas broker started"), "the start line");
    assert.match(broker.logs(), /"topics":2,"partitions":4/);
    assert.match(await adminText("topics describe prices", broker), /cleanup\.policy.*compact/);
    await admin("configs alter --topic prices --set cleanup.policy=delete", broker);
    await broker.terminate();
    await broker.restart();
    assert.doesNotMatch(await adminText("topics describe prices", broker), /compact/);
    assert.doesNotMatch(broker.logs(), /setting ignored|could not be created/);
  } finally {
    await broker.stop();
  }
});

Deno.test("kaas broker says why it refuses a data folder below /dev", { ignore: needsLinux("/dev/shm") }, async () => {
  const [program, ...args] = brokerCommand("--data", "/dev/shm", "--listen", "127.0.0.1:0");
  const { stderr } = await new Deno.Command(program, { args, cwd: repositoryFolder }).output();
  assert.match(new TextDecoder().decode(stderr), /cannot start: .*sandbox refuses all paths below \/dev/);
});

Deno.test("kaas broker takes its memory limit from the variable that the operator sets", async () => {
  await withFolder(async (folder) => {
    const [program, ...args] = brokerCommand("--data", folder, "--listen", "127.0.0.1:0");
    const env = { KAFKA_CLUSTER_CREATE_ENABLE: "true", KAFKA_MEMORY_LIMIT_BYTES: String(200 << 20) };
    const { stderr } = await new Deno.Command(program, { args, env, cwd: repositoryFolder }).output();
    assert.match(new TextDecoder().decode(stderr), /the memory limit is 200 MiB, and this broker needs at least/);
  });
});
