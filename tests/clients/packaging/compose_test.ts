/** The image's command, with the variables of compose files for Apache Kafka. Processes stand in for containers. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { kaasCommand, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { readSource, repositoryFolder } from "../../support/source/source_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const CLUSTER_ID = "c29tZS1jbHVzdGVyLWlkAA";

/** Services in one temporary folder. */
class Project implements AsyncDisposable {
  readonly #cleanup = new AsyncDisposableStack();
  readonly folder = this.#cleanup.use(temporaryFolder()).path;

  /** Starts a service with the usual variables of Kafka. */
  up(nodeId: number, variables: Record<string, string>): Promise<Record<string, string>> {
    return this.start({
      CLUSTER_ID,
      KAFKA_NODE_ID: String(nodeId),
      KAFKA_PROCESS_ROLES: "broker,controller",
      KAFKA_LISTENERS: "CONTROLLER://:1,PLAINTEXT_HOST://:0,PLAINTEXT://:0",
      KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT_HOST://outside:9092,PLAINTEXT://localhost:0",
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
      KAFKA_INTER_BROKER_LISTENER_NAME: "PLAINTEXT",
      KAFKA_CONTROLLER_LISTENER_NAMES: "CONTROLLER",
      KAFKA_CONTROLLER_QUORUM_VOTERS: "1@one:9093,2@two:9093",
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1",
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: "1",
      KAFKA_LOG_DIRS: this.folder,
      ...variables,
    });
  }

  /** Resolves to the fields of the service's start line, or rejects with its output. */
  async start(env: Record<string, string>): Promise<Record<string, string>> {
    const [program, ...args] = kaasCommand();
    const [, ...flags] = JSON.parse(/^CMD (\["broker".*)$/m.exec(readSource("Dockerfile"))![1]);
    const child = new Deno.Command(program, {
      args: [...args, ...flags],
      env,
      cwd: repositoryFolder,
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    let output = "";
    let isRunning = true;
    const ended = Promise.all([
      child.status.then(() => isRunning = false),
      ...[child.stdout, child.stderr].map(async (stream) => {
        for await (const text of stream.pipeThrough(new TextDecoderStream())) output += text;
      }),
    ]);
    this.#cleanup.defer(async () => {
      if (isRunning) child.kill("SIGKILL");
      await ended;
    });
    const startLine = () => /^.*kaas \w+ started.*\n/m.exec(output)?.[0];
    await until(() => !isRunning || startLine() !== undefined, "the start line", 90_000);
    if (isRunning) return JSON.parse(startLine()!);
    await ended;
    throw new Error(output);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cleanup.disposeAsync();
  }
}

async function metadataOf({ listeners }: Record<string, string>) {
  using client = await RawClient.connect(Number(/^PLAINTEXT_HOST:\/\/:(\d+),PLAINTEXT:\/\/:\d+$/.exec(listeners)![1]));
  return await client.call(metadataRequest, metadataResponse, 12, {
    topics: [],
    includeTopicAuthorizedOperations: false,
  });
}

Deno.test("A single node applies its KAFKA_* variables, and logs which are used and unused", async () => {
  await using project = new Project();
  const line = await project.up(1, { KAFKA_CONTROLLER_QUORUM_VOTERS: "1@one:9093", KAFKA_PORT: "tcp://10.0.0.1:9092" });
  assert.match(line.variablesUsed, /KAFKA_ADVERTISED_LISTENERS.*KAFKA_LOG_DIRS/);
  assert.match(line.variablesNotUsed, /KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR,KAFKA_SHARE_COORDINATOR/);
  const { brokers, clusterId } = await metadataOf(line);
  assert.deepEqual([clusterId, brokers], [CLUSTER_ID, [{ nodeId: 1, host: "outside", port: 9092, rack: null }]]);
});

Deno.test("Nodes of all roles form one cluster on a shared folder; one with its own folder is refused", async () => {
  await using project = new Project();
  const [controller, broker] = await Promise.all([
    project.up(1, {
      KAFKA_PROCESS_ROLES: "controller",
      KAFKA_LISTENERS: "CONTROLLER://:1",
      KAFKA_ADVERTISED_LISTENERS: "",
    }),
    project.up(2, {}),
    project.up(3, { KAFKA_PROCESS_ROLES: "broker" }),
  ]);
  assert.equal(controller.message, "kaas controller started");
  await until(
    async () => (await metadataOf(broker)).brokers.map(({ nodeId }) => nodeId).join() === "2,3",
    "two brokers",
  );
  await using apart = new Project();
  await assert.rejects(
    apart.up(2, { KAFKA_BROKER_SESSION_TIMEOUT_MS: "1000" }),
    new RegExp(`volumes: \\[kaas-data:${apart.folder}]`),
  );
});

const tools = installedFolder("deploy-tools");

Deno.test(
  "The services of deploy/compose.yaml form one cluster, at their published ports",
  { ignore: tools === null },
  async () => {
    await using project = new Project();
    const config = execFileSync(`${tools}/bin/docker-compose`, [
      "-f",
      "deploy/compose.yaml",
      "config",
      "--format=json",
    ]);
    const [bootstrap] = await Array.fromAsync(
      Object.entries(JSON.parse(`${config}`).services),
      async ([name, service]) => {
        const { ports: [{ target, published }] } = service as { ports: { target: number; published: string }[] };
        const [inner, outer] = [freePort(), freePort()].map((port) => `127.0.0.1:${port}`);
        const { environment, healthcheck } = JSON.parse(
          JSON.stringify(service).replace(new RegExp(`(0.0.0.0|localhost|${name}):19092`, "g"), inner)
            .replace(new RegExp(`0.0.0.0:${target}|127.0.0.1:${published}`, "g"), outer).replace(
              "0.0.0.0:9080",
              "none",
            ),
        );
        await project.start({ ...environment, KAAS_DATA: project.folder });
        assert.equal((await run(healthcheck.test.slice(2), { environment: { KAAS_DATA: project.folder } })).code, 0);
        return outer;
      },
    );
    await until(
      async () => (await run(["health", "-b", bootstrap])).out.match(/ up +\d+\./g)?.length === 3,
      "three answers",
    );
  },
);
