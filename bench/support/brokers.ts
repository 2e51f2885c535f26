/**
 * Brokers to measure: each a process of its own with its data in a temporary folder. All folders lie in one place
 * (`KAAS_BENCH_DIR`, else the system's folder for temporary files), so that all brokers use the same disk.
 *
 * Invariant: when {@link Brokers.stop} has returned, every process is gone, and so is every folder.
 */

import { denoArguments } from "../../deploy/build/deno_flags.ts";
import { metadataRequest, metadataResponse } from "../../lib/protocol/messages/metadata.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { repositoryFolder } from "../../tests/support/source/source_files.ts";
import { output, type Tools } from "./tools.ts";

export interface MeasuredBroker {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
  readonly dataFolder: string;
}

/** One of several brokers that know each other. */
export interface ClusterMember extends MeasuredBroker {
  readonly nodeId: number;
  /** Ends it at once. */
  kill(): void;
  /** Stops it in order, and starts it again; resolves when it answers. */
  restart(): Promise<void>;
}

/** What an acknowledgement of Apache Kafka means: in the page cache, or synced. */
export type KafkaMode = "default" | "fsync";

/** The usual settings of three Kafka brokers. */
export const REPLICATED = [
  "default.replication.factor=3",
  "min.insync.replicas=2",
  "offsets.topic.replication.factor=3",
  "transaction.state.log.replication.factor=3",
];

/** With these settings, kaas acknowledges from the page cache, as Kafka does by default. */
export const UNSYNCED = ["unsynced.acks.enable=true", "log.flush.interval.messages=1000000000"];

const ANSWER_WITHIN_MS = 60_000;
const STOP_WITHIN_MS = 20_000;

export class Brokers {
  readonly #folder: string;
  readonly #stops: (() => Promise<unknown>)[] = [];

  private constructor(private readonly tools: Pick<Tools, "kafka">, folder: string) {
    this.#folder = folder;
  }

  static async open(tools: Pick<Tools, "kafka">): Promise<Brokers> {
    const dir = Deno.env.get("KAAS_BENCH_DIR");
    return new Brokers(tools, await Deno.makeTempDir({ dir, prefix: "kaas-bench-" }));
  }

  /** A new folder that goes when the brokers do. */
  folder(name: string): string {
    const path = `${this.#folder}/${name}`;
    Deno.mkdirSync(path, { recursive: true });
    return path;
  }

  /** Starts Apache Kafka; resolves when it answers. */
  async kafka(
    name: string,
    mode: KafkaMode,
    settings: readonly string[] = [],
    port = freePort(),
  ): Promise<MeasuredBroker> {
    const folder = this.folder(name);
    const pid = Number(await output(this.tools.kafka, ["start", String(port), folder, mode, ...settings]));
    this.#stops.push(() => endProcess(pid));
    return { name, port, pid, dataFolder: `${folder}/data` };
  }

  /** Starts kaas by `command`, see {@link kaasCommand}; resolves when it answers. */
  async kaas(
    name: string,
    command = kaasCommand(),
    settings: readonly string[] = [],
  ): Promise<MeasuredBroker> {
    const port = freePort();
    const dataFolder = this.folder(name);
    const { pid, stop } = spawnKaas(command, { port, dataFolder, settings });
    this.#stops.push(stop);
    await answers(port);
    return { name, port, pid, dataFolder };
  }

  /** Starts several brokers of kaas on one folder; resolves when all answer. */
  async kaasCluster(
    name: string,
    count: number,
    settings: readonly string[] = [],
    command = kaasCommand(),
  ): Promise<readonly ClusterMember[]> {
    const dataFolder = this.folder(name);
    const members = Array.from({ length: count }, async (_, nodeId) => {
      const options = { port: freePort(), dataFolder, settings: [`node.id=${nodeId}`, ...settings] };
      let running = spawnKaas(command, options);
      this.#stops.push(() => running.stop());
      await answers(options.port);
      return {
        name: `${name}-${nodeId}`,
        nodeId,
        port: options.port,
        dataFolder,
        get pid() {
          return running.pid;
        },
        kill: () => running.kill(),
        async restart() {
          await running.stop();
          running = spawnKaas(command, options);
          await answers(options.port);
        },
      };
    });
    return await knowEachOther(await Promise.all(members));
  }

  /** Starts several brokers of Apache Kafka, of which the first `controllers` are controllers too; resolves when all answer. */
  async kafkaCluster(
    name: string,
    count: number,
    mode: KafkaMode,
    settings: readonly string[] = [],
    { controllers = count } = {},
  ) {
    const ports = Array.from({ length: count }, freePort);
    const voters = ports.slice(0, controllers).map((port, at) => `${at + 1}@127.0.0.1:${port + 10_000}`).join();
    const members = ports.map(async (port, at): Promise<ClusterMember> => {
      const nodeId = at + 1;
      const folder = this.folder(`${name}-${at + 1}`);
      const own = [`node.id=${nodeId}`, `controller.quorum.voters=${voters}`, ...settings];
      if (at >= controllers) own.push("process.roles=broker", `listeners=PLAINTEXT://127.0.0.1:${port}`);
      const start = async () => Number(await output(this.tools.kafka, ["start", String(port), folder, mode, ...own]));
      let pid = await start();
      this.#stops.push(() => endProcess(pid));
      return {
        name: `${name}-${nodeId}`,
        nodeId,
        port,
        dataFolder: `${folder}/data`,
        get pid() {
          return pid;
        },
        kill: () => void (isAlive(pid) && Deno.kill(pid, "SIGKILL")),
        async restart() {
          await endProcess(pid);
          pid = await start();
        },
      };
    });
    return await knowEachOther(await Promise.all(members));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#stops.splice(0).map((stop) => stop()));
    await Deno.remove(this.#folder, { recursive: true });
  }
}

function isAlive(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(Deno.readTextFileSync(`/proc/${pid}/status`));
  } catch {
    return false;
  }
}

/** SIGTERM, and SIGKILL where that is not obeyed for long. Resolves when the process, which is not our child, is gone. */
export async function endProcess(pid: number): Promise<void> {
  if (!isAlive(pid)) return;
  Deno.kill(pid, "SIGTERM");
  for (const began = performance.now(); isAlive(pid);) {
    if (performance.now() - began > 3 * STOP_WITHIN_MS) Deno.kill(pid, "SIGKILL");
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Returns the brokers' addresses, as clients take them. */
export function bootstrapOf(members: readonly MeasuredBroker[]): string {
  return members.map(({ port }) => `127.0.0.1:${port}`).join();
}

/** How kaas is started here: the executable that `KAAS_BENCH_KAAS` names, or the command of the `broker` task. */
export function kaasCommand(): string[] {
  const executable = Deno.env.get("KAAS_BENCH_KAAS");
  if (executable) return [executable, "broker"];
  return [Deno.execPath(), ...denoArguments("broker")];
}

export interface KaasOptions {
  readonly port: number;
  readonly dataFolder: string;
  /** `NAME=VALUE`, by Kafka's names. */
  readonly settings: readonly string[];
}

/** Starts kaas and does not wait for it. */
export function spawnKaas(command: readonly string[], { port, dataFolder, settings }: KaasOptions) {
  const flags = ["--data", dataFolder, "--listen", `127.0.0.1:${port}`, "--log-level", "warn"];
  // The loads delete their topics to get the space back. A baseline may not know this setting.
  if (command.includes(kaasCommand()[0])) flags.push("--set", "delete.topic.retention.ms=0");
  const child = new Deno.Command(command[0], {
    args: [...command.slice(1), ...flags, ...settings.flatMap((setting) => ["--set", setting])],
    cwd: repositoryFolder,
    // The variables of the benchmarks are no settings of the broker.
    clearEnv: true,
    env: Object.fromEntries(Object.entries(Deno.env.toObject()).filter(([name]) => !name.startsWith("KAAS_"))),
    stdin: "null",
    stdout: "inherit",
    stderr: "inherit",
  }).spawn();
  let ended = false;
  const end = child.status.then(() => ended = true);
  const stop = async () => {
    if (!ended) child.kill("SIGTERM");
    const timer = setTimeout(() => ended || child.kill("SIGKILL"), STOP_WITHIN_MS);
    await end;
    clearTimeout(timer);
  };
  const kill = () => void (ended || child.kill("SIGKILL"));
  return { pid: child.pid, stop, kill };
}

/** Resolves when a broker answers ApiVersions (version 0) on a port. @throws when it does not within a minute */
export async function answers(port: number, pauseMs = 2): Promise<void> {
  const deadline = performance.now() + ANSWER_WITHIN_MS;
  while (!await answersNow(port)) {
    if (performance.now() > deadline) throw new Error(`no broker answers on port ${port}`);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** Resolves when each of these brokers names all of them. */
async function knowEachOther(members: readonly ClusterMember[]): Promise<readonly ClusterMember[]> {
  const everything = { topics: [], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };
  for (const { name, port } of members) {
    using client = await RawClient.connect(port);
    const deadline = performance.now() + ANSWER_WITHIN_MS;
    for (let known = 0; known < members.length;) {
      known = (await client.call(metadataRequest, metadataResponse, 8, everything)).brokers.length;
      if (performance.now() > deadline) throw new Error(`${name} knows only ${known} brokers`);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }
  return members;
}

async function answersNow(port: number): Promise<boolean> {
  try {
    using connection = await Deno.connect({ hostname: "127.0.0.1", port });
    await connection.write(Uint8Array.of(0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff));
    return (await connection.read(new Uint8Array(8)) ?? 0) > 0;
  } catch {
    return false;
  }
}

/** A port nobody listens on, as is the one 10,000 above it, which Kafka's controller takes. */
export function freePort(): number {
  for (;;) {
    const port = 13_000 + Math.floor(Math.random() * 9_000);
    try {
      for (const wanted of [port, port + 10_000]) Deno.listen({ hostname: "127.0.0.1", port: wanted }).close();
      return port;
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
    }
  }
}

/** Runs `measure`, and removes its brokers afterwards or at Ctrl-C. */
export async function withBrokers<Result>(
  tools: Pick<Tools, "kafka">,
  measure: (brokers: Brokers) => Promise<Result>,
): Promise<Result> {
  const brokers = await Brokers.open(tools);
  const interrupted = async () => {
    await brokers.stop();
    Deno.exit(130);
  };
  Deno.addSignalListener("SIGINT", interrupted);
  try {
    return await measure(brokers);
  } finally {
    Deno.removeSignalListener("SIGINT", interrupted);
    await brokers.stop();
  }
}
