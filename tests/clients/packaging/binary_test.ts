/**
 * The compiled executable as users have it: an empty environment, a working folder that it cannot write to, a user who
 * is not root, and only the data folder is its own.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import manifest from "../../../deno.json" with { type: "json" };
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch, recordsOf } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startKube } from "../../support/kubernetes/kube.ts";
import { hasKubeTools } from "../../support/kubernetes/tools.ts";
import { until } from "../../support/processes/broker_process.ts";
import { checkConsole } from "../../support/processes/console_check.ts";
import { compileExecutable, compilingDeno } from "../../support/processes/executable.ts";
import { mayHaveOwnRoot, OwnRoot } from "../../support/processes/own_root.ts";
import { freePort } from "../../support/processes/ports.ts";
import { roleServices } from "../../support/processes/s3_server.ts";
import { checkRegistry } from "../../support/schemas/rest.ts";
import { securityTest } from "../../support/security/secured_broker.ts";
import { commandsIn, sectionOf } from "../../support/source/markdown.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

/** The runtime alone has 92 MB. */
const MAX_BYTES = 112_000_000;
/** A user without rights of any kind, as in the image; used where the tests run as root, whom no folder is read-only to. */
const NOBODY = 65534;

const executable = await compileExecutable();
const asRoot = Deno.uid() === 0;
const options = { ignore: executable === null };

Deno.test.afterAll(async () => {
  if (executable !== null) await executable.remove();
});

/** Starts `kaas ARGS` with nothing in its environment, in the executable's own folder. */
function spawn(...args: string[]): Deno.ChildProcess {
  return spawnWith({}, ...args);
}

function spawnWith(environment: Readonly<Record<string, string>>, ...args: string[]): Deno.ChildProcess {
  const { path, folder } = executable!;
  const asNobody = ["setpriv", "--reuid", String(NOBODY), "--regid", String(NOBODY), "--clear-groups", path];
  const [program, ...prefix] = asRoot ? asNobody : [path];
  return new Deno.Command(program, {
    args: [...prefix, ...args],
    cwd: folder,
    clearEnv: true,
    env: { ...environment, ...(asRoot ? { PATH: "/usr/bin:/bin" } : {}) },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

async function run(...args: string[]) {
  const { code, stdout, stderr } = await spawn(...args).output();
  const text = new TextDecoder();
  return { code, out: text.decode(stdout), err: text.decode(stderr) };
}

/** A broker whose start line was read. */
class Served {
  private constructor(
    readonly child: Deno.ChildProcess,
    readonly start: Record<string, unknown>,
    readonly lines: AsyncIterator<string>,
  ) {}

  static async start(data: string, ...flags: string[]): Promise<Served> {
    const child = spawn("broker", "--data", data, "--listen", "127.0.0.1:0", ...flags);
    const lines = linesOf(child.stdout);
    for (;;) {
      const { value, done } = await lines.next();
      if (done) throw new Error(`the broker ended: ${await new Response(child.stderr).text()}`);
      const entry = JSON.parse(value);
      if (entry.listeners !== undefined) return new Served(child, entry, lines);
    }
  }

  get port(): number {
    return Number(/:(\d+)$/.exec(String(this.start.listeners))![1]);
  }

  /** SIGTERM; resolves to the exit code and the last log line. */
  async stop(): Promise<{ code: number; last: Record<string, unknown> }> {
    this.child.kill("SIGTERM");
    let last = "{}";
    for (let line = await this.lines.next(); !line.done; line = await this.lines.next()) last = line.value;
    await this.child.stderr.cancel();
    return { code: (await this.child.status).code, last: JSON.parse(last) };
  }
}

async function* linesOf(stream: ReadableStream<Uint8Array>): AsyncGenerator<string, void> {
  let rest = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    yield* lines;
  }
}

async function withDataFolder(test: (data: string) => Promise<void>): Promise<void> {
  using data = temporaryFolder();
  if (asRoot) await Deno.chown(data.path, NOBODY, NOBODY);
  await test(data.path);
}

async function produce(client: RawClient, topic: string, value: string): Promise<number> {
  const records = buildBatch({ timestamp: 1_700_000_000_000, records: [{ key: "k", value }] });
  const reply = await client.call(produceRequest, produceResponse, 9, {
    acks: -1,
    timeoutMs: 10_000,
    topicData: [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
  });
  const [partition] = reply.responses[0].partitionResponses;
  assert.equal(partition.errorCode, 0);
  return partition.baseOffset;
}

async function fetchValues(client: RawClient, topic: string): Promise<string[]> {
  const reply = await client.call(fetchRequest, fetchResponse, 11, {
    maxWaitMs: 5000,
    minBytes: 1,
    forgottenTopicsData: [],
    topics: [{ topic, topicId: ZERO_UUID, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }],
  });
  const [partition] = reply.responses[0].partitions;
  assert.equal(partition.errorCode, 0);
  const values: string[] = [];
  for (let at = 0, bytes = partition.records ?? new Uint8Array(); at < bytes.length;) {
    const size = 12 + new DataView(bytes.buffer, bytes.byteOffset).getInt32(at + 8);
    const records = recordsOf(bytes.subarray(at, at + size));
    assert.ok(Array.isArray(records));
    values.push(...records.map((record) => new TextDecoder().decode(record.value!)));
    at += size;
  }
  return values;
}

Deno.test("The executable answers --version and --help", options, async () => {
  assert.deepEqual(await run("--version"), { code: 0, out: `${manifest.version}\n`, err: "" });
  assert.match((await run("broker", "--help")).out, /^Usage: kaas broker /);
});

Deno.test("The executable says what is wrong with a command line and exits with 2", options, async () => {
  const { code, out, err } = await run("broker", "--set", "log.retention.mss=1");
  assert.equal(code, 2);
  assert.equal(out, "");
  assert.match(err, /did you mean log\.retention\.ms\?/);
});

Deno.test("The executable serves the console and the schema registry", options, async () => {
  await withDataFolder(async (data) => {
    const served = await Served.start(data);
    await checkConsole(String(served.start.console));
    await checkRegistry(String(served.start.registry));
    assert.equal((await served.stop()).code, 0);
  });
});

Deno.test("The executable runs workers", options, async () => {
  await withDataFolder(async (data) => {
    const served = await Served.start(data, "--workers", "2");
    assert.match((await run("admin", "brokers", "--bootstrap", `127.0.0.1:${served.port}`)).out, / 0 2001000000\n/);
    assert.equal((await served.stop()).code, 0);
  });
});

Deno.test("The executable compacts a topic on its cleaner thread", options, async () => {
  await withDataFolder(async (data) => {
    const served = await Served.start(data, "--set", "log.cleaner.backoff.ms=100");
    {
      using client = await RawClient.connect(served.port);
      const configs = Object.entries({ "cleanup.policy": "compact", "segment.bytes": "200" })
        .map(([name, value]) => ({ name, value }));
      const created = await client.call(createTopicsRequest, createTopicsResponse, 5, {
        topics: [{ name: "table", numPartitions: 1, replicationFactor: 1, assignments: [], configs }],
        timeoutMs: 10_000,
      });
      assert.equal(created.topics[0].errorCode, 0);
      for (let i = 0; i < 8; i++) await produce(client, "table", `${i}`.repeat(50));
      for (;;) {
        const { value, done } = await served.lines.next();
        assert.ok(!done);
        const { message, level } = JSON.parse(value);
        assert.notEqual(level, "error", value);
        if (message === "compacted") break;
      }
      assert.ok((await fetchValues(client, "table")).length < 8);
    }
    assert.deepEqual((await served.stop()).code, 0);
  });
});

Deno.test(
  "The executable serves produce and consume, is inspected meanwhile, and keeps everything over SIGTERM",
  options,
  async () => {
    await withDataFolder(async (data) => {
      const first = await Served.start(data);
      assert.equal(first.start.version, manifest.version);
      assert.equal(first.start.topics, 0);
      {
        using client = await RawClient.connect(first.port);
        const versions = await client.call(apiVersionsRequest, apiVersionsResponse, 3, {
          clientSoftwareName: "test",
          clientSoftwareVersion: "1",
        });
        assert.equal(versions.errorCode, 0);
        const created = await client.call(createTopicsRequest, createTopicsResponse, 5, {
          topics: [{ name: "orders", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
          timeoutMs: 10_000,
        });
        assert.equal(created.topics[0].errorCode, 0);
        assert.equal(await produce(client, "orders", "one"), 0);
        assert.deepEqual(await fetchValues(client, "orders"), ["one"]);

        const { code, out, err } = await run(
          "admin",
          "inspect-partition",
          "orders/0",
          "--data",
          data,
          "--verify",
          "--json",
        );
        assert.equal(err, "");
        assert.equal(code, 0);
        const { segments, verification } = JSON.parse(out);
        assert.equal(segments.at(-1).state, "active");
        assert.deepEqual([verification.records, verification.logEndOffset, verification.damages], [1, 1, []]);
        assert.equal(await produce(client, "orders", "two"), 1);
      }
      const { code, last } = await first.stop();
      assert.deepEqual([code, last.message], [0, "stopped"]);

      const second = await Served.start(data);
      assert.deepEqual([second.start.topics, second.start.partitions], [1, 1]);
      {
        using client = await RawClient.connect(second.port);
        assert.deepEqual(await fetchValues(client, "orders"), ["one", "two"]);
      }
      assert.equal((await second.stop()).code, 0);
    });
  },
);

Deno.test("A broker whose port is in use exits with 1 and names the port", options, async () => {
  await withDataFolder(async (data) => {
    using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const { code, err } = await run("broker", "--data", data, "--listen", `127.0.0.1:${taken.addr.port}`);
    assert.equal(code, 1);
    assert.match(err, new RegExp(`^kaas broker: cannot start: .*${taken.addr.port}`));
  });
});

Deno.test({
  name: "A read-only data folder is refused in one line",
  ignore: executable === null,
  fn: () =>
    withDataFolder(async (data) => {
      await Deno.chmod(data, 0o555);
      try {
        const { code, err } = await run("broker", "--data", data, "--listen", "127.0.0.1:0");
        assert.equal(code, 1);
        assert.match(err, /^kaas broker: cannot start: .*permission.*\n$/);
        assert.deepEqual([...Deno.readDirSync(data)], []);
      } finally {
        await Deno.chmod(data, 0o755);
      }
    }),
});

Deno.test(
  "The executable bundles only the needed packages, with their licences, and stays below its size limit",
  options,
  async () => {
    const { path, sources } = executable!;
    // The bundler says in a comment where each module comes from: `…/npm/HOST/@scope/name/1.2.3/…`.
    const packages = sources.matchAll(/^\s*\/\/ .*\/npm\/[^/\s]+\/((?:@[^/\s]+\/)?[^/\s]+)\/\d/gm);
    const embedded = new Set([...packages].map(([, name]) => name));
    // For tests, for the build, and for the browser.
    const notModules = ["axe-core", "hash-wasm", "kafkajs", "playwright-core", "sucrase", "preact", "uplot"];
    const declared = Object.keys(manifest.imports).filter((name) => !notModules.includes(name));
    const needed = withDependencies(declared);
    // extra-typings only re-exports commander, so the bundle has no code of it.
    assert.deepEqual(declared.filter((name) => !embedded.has(name)), ["@commander-js/extra-typings"]);
    assert.deepEqual([...embedded].filter((name) => !needed.has(name)), []);
    const notices = await Deno.readTextFile(`${repositoryFolder}dist/NOTICES.txt`);
    const headings = new Set([...notices.matchAll(/^(\S+) \d\S* \(.+\)$/gm)].map(([, name]) => name));
    assert.deepEqual(
      [...embedded, "preact", "uplot"].filter((name) => !headings.has(name)),
      [],
      "packages without their licence",
    );
    assert.deepEqual(notModules.filter((name) => headings.has(name)), ["preact", "uplot"]);
    assert.ok(Buffer.from(await Deno.readFile(path)).includes(notices.slice(0, 500)), "the licences are not in it");
    const { size } = await Deno.stat(path);
    console.log(`size of the executable: ${(size / 1e6).toFixed(1)} MB`);
    assert.ok(size < MAX_BYTES, `${size} bytes`);
  },
);

Deno.test({
  name: "The executable's controller acquires the Kubernetes Lease, and releases it on SIGTERM",
  ignore: executable === null || !hasKubeTools(),
  fn: () =>
    withDataFolder(async (data) => {
      const kube = await startKube();
      const kubeconfig = `${data}/kubeconfig`;
      await Deno.writeTextFile(kubeconfig, await kube.kubectl(["config", "view", "--flatten", "--raw"]));
      const controller = spawnWith({ KUBECONFIG: kubeconfig }, "controller", "--kubernetes", "--data", data);
      const lines = linesOf(controller.stdout);
      const log: string[] = [];
      while (!log.at(-1)?.includes("this controller is active")) {
        const { value, done } = await lines.next();
        if (done) throw new Error(`${log.join("\n")}\n${await new Response(controller.stderr).text()}`);
        log.push(value);
      }
      const holder = ["get", "lease", "kaas-controller", "--output=jsonpath={.spec.holderIdentity}"];
      assert.notEqual(await kube.kubectl(holder), "");
      controller.kill("SIGTERM");
      while (!(await lines.next()).done);
      assert.equal(await new Response(controller.stderr).text(), "");
      assert.equal((await controller.status).code, 0);
      assert.equal(await kube.kubectl(holder), "");
    }),
});

/** These packages and what they need, by deno.lock. */
function withDependencies(names: readonly string[]): Set<string> {
  const { npm } = JSON.parse(Deno.readTextFileSync(new URL("../../../deno.lock", import.meta.url)));
  const needs = new Map<string, string[]>();
  const nameOf = (specifier: string) => /^@?[^@]+/.exec(specifier)![0];
  for (const [specifier, { dependencies = [] }] of Object.entries<{ dependencies?: string[] }>(npm)) {
    needs.set(nameOf(specifier), [...needs.get(nameOf(specifier)) ?? [], ...dependencies.map(nameOf)]);
  }
  const found = new Set(names);
  for (const name of found) for (const needed of needs.get(name) ?? []) found.add(needed);
  return found;
}

securityTest("Inter-broker TLS rejects a server without its certificate's key, on both Deno builds", async (pki) => {
  await using stack = new AsyncDisposableStack();
  pki.openssl("ec -in broker.key -outform DER -out real");
  // The private number is changed. openssl compares only the public one with the certificate.
  Deno.writeFileSync(
    pki.path("forged"),
    Deno.readFileSync(pki.path("real")).map((byte, at) => at === 20 ? ~byte : byte),
  );
  const ports = await Array.fromAsync(["real", "forged -tls1_2", "forged -tls1_3"], async (key) => {
    const port = freePort();
    const args = `s_server -www -accept 127.0.0.1:${port} -cert broker.crt -keyform DER -key ${key}`.split(" ");
    stack.use(new Deno.Command("openssl", { args, cwd: pki.folder, stdout: "null", stderr: "null" }).spawn());
    await until(() => Deno.connect({ port }).then((one) => (one.close(), true), () => false), "openssl to listen");
    return port;
  });
  const script = `import { connectToBroker } from "${import.meta.resolve("../../../lib/network/client/broker_tls.ts")}";
    for (const port of [${ports}]) {
      const connecting = connectToBroker("127.0.0.1", port, [Deno.readTextFileSync("ca.crt")], AbortSignal.timeout(60000));
      console.log(await connecting.then(({ socket }) => (socket.close(), "passed"), () => "refused"));
    }
    Deno.exit();`;
  for (const deno of new Set([Deno.execPath(), compilingDeno])) {
    assert.equal(pki.run(deno, "eval", script), "passed\nrefused\nrefused\n", deno);
  }
});

Deno.test("The bundled library for AWS's roles finds credentials", options, async () => {
  await using aws = roleServices();
  for (const variables of Object.values(aws.ways)) {
    const command = spawnWith(
      { ...variables, AWS_ENDPOINT_URL_S3: aws.address },
      "admin",
      "backup",
      "status",
      "s3://bucket",
    );
    // Only a request that could be signed gets this far.
    assert.match(new TextDecoder().decode((await command.output()).stderr), /the response is not an object listing/);
  }
});

Deno.test("The README's commands work as written", { ignore: options.ignore || !mayHaveOwnRoot() }, async () => {
  const [compile, broker, controller, ...others] = commandsIn(sectionOf("README.md", "The executable"));
  // That task's script has made the executable.
  assert.equal(compile, "deno task compile");
  const address = `localhost:${freePort()}`;
  using home = temporaryFolder();
  using root = new OwnRoot({ KAAS_BOOTSTRAP: address, HOME: home.path });
  await root.run(`ln -sf ${executable!.path} ${root.folder}/bin/kaas`);
  await root.serve(`env KAAS_LISTEN=${address} ${broker}`, async () => {
    const log = `${root.folder}/controller.log`;
    const output = await root.run(`(exec ${controller}
      ) >${log} &
      trap 'kill $!; wait' EXIT
      until grep -qs 'controller started' ${log}; do kill -0 $!; sleep 0.1; done
      ${others.join("\n")}`);
    assert.match(output, /^hello\n.*greetings/s);
    assert.match(output, /^log start +0\nhigh watermark +1 /m);
  });
  // An ordinary user may not create folders such as /data.
  assert.ok(Deno.statSync(`${home.path}/kaas-data/greetings`).isDirectory);
});

Deno.test("Without Deno's runtime, `deno task compile` fails with one line that names the ways out", async () => {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["task", "--quiet", "compile", "dist/kaas"],
    cwd: repositoryFolder,
    env: { DENORT_BIN: "/nonexistent", NO_COLOR: "1" },
  }).output();
  assert.equal(code, 1);
  // Deno announces whatever its cache lacks.
  assert.match(Buffer.concat([stdout, stderr]).toString(), /^(Download .*\n)*[^\n]*DENORT_BIN[^\n]*deno task npm"\n$/);
});

Deno.test(
  "The executable keeps no code cache in the temporary folder, where others could plant one",
  options,
  async () => {
    using temporary = temporaryFolder();
    Deno.chmodSync(temporary.path, 0o777);
    const { code } = await spawnWith({ TMPDIR: temporary.path }, "--version").output();
    assert.deepEqual([code, [...Deno.readDirSync(temporary.path)]], [0, []]);
  },
);
