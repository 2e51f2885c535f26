/** kaas in the lab: one broker on each NFS client, all on one data folder. */

import assert from "node:assert/strict";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../../lib/protocol/messages/alter_partition_reassignments.ts";
import { produceRequest, produceResponse } from "../../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { askAny, Cluster } from "../../../support/brokers/cluster_load.ts";
import { kaasCommand, until } from "../../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { type Guest, type Lab, MOUNT } from "./lab.ts";

export const DATA = `${MOUNT}/data`;
export const HEALTH_PORT = 8080;
/** How long to wait for what must happen. Guests are slow, and share the cores with other tests. */
export const TIMEOUT_MS = 240_000;

type Settings = Readonly<Record<string, string>>;

let denoFolder: string | undefined;

/** Returns the command that runs `kaas` in a guest. Guests cannot write to Deno's cache, so this fills the cache. */
export function kaasInGuest(): string[] {
  if (denoFolder === undefined) {
    const deno = (...args: string[]) => new Deno.Command(Deno.execPath(), { args }).outputSync().stdout;
    deno("cache", "main.ts");
    const shared = JSON.parse(new TextDecoder().decode(deno("info", "--json"))).denoDir;
    // Guests share no locks with this machine, so they get Deno databases that no other test writes.
    const own = temporaryFolder();
    denoFolder = own.path;
    for (const name of ["npm", "gen"]) Deno.symlinkSync(`${shared}/${name}`, `${own.path}/${name}`);
    const [program, ...args] = kaasCommand();
    new Deno.Command(program, { args: [...args, "--help"], env: { DENO_DIR: own.path } }).outputSync();
    addEventListener("unload", own.remove);
  }
  return ["env", `DENO_DIR=${denoFolder}`, "DENO_NO_UPDATE_CHECK=1", ...kaasCommand().slice(0, -1)];
}

/** The broker of one guest. */
export class LabBroker {
  readonly host: string;
  readonly port: number;
  /** The output of all its starts. */
  logs = "";
  isServing = false;
  /** Of the next start. */
  dataFolder = DATA;
  command = kaasInGuest();
  #exit = Promise.resolve(0);

  constructor(readonly guest: Guest, readonly nodeId: number, private readonly settings: Settings) {
    this.host = guest.host;
    this.port = 9090 + nodeId;
  }

  /** Resolves when the broker serves. Its process ID is in the guest's `/run/kaas.pid`. `wrapper` must `exec` the broker. */
  async start(wrapper: readonly string[] = []): Promise<void> {
    const child = this.guest.spawn(
      ...["sh", "-c", 'echo $$ >/run/kaas.pid; exec "$@" 2>&1', "-", ...wrapper, ...this.command, "broker"],
      ...[`--data=${this.dataFolder}`, `--node-id=${this.nodeId}`, `--listen=${this.host}:${this.port}`],
      ...[
        `--health-listen=${this.host}:${HEALTH_PORT}`,
        "--console-listen=none",
        `--registry-listen=${this.host}:8081`,
      ],
      ...Object.entries(this.settings).map(([name, value]) => `--set=${name}=${value}`),
    );
    const from = this.logs.length;
    let hasExited = false;
    this.#exit = (async () => {
      for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) this.logs += text;
      hasExited = true;
      this.isServing = false;
      return (await child.status).code;
    })();
    await until(() => hasExited || this.logs.includes("kaas broker started", from), "a broker to start", TIMEOUT_MS);
    assert.ok(!hasExited, this.logs);
    this.isServing = true;
  }

  /** Resolves to the exit code. */
  async stop(signal: "TERM" | "KILL"): Promise<number> {
    await this.guest.sh(`kill -${signal} $(cat /run/kaas.pid)`);
    await until(() => !this.isServing, "a broker to exit", TIMEOUT_MS);
    return await this.#exit;
  }
}

/** The brokers end with their lab. Node IDs count from 1, as the guests' names do. */
export class LabCluster extends Cluster<LabBroker> {
  constructor(readonly lab: Lab, settings: Settings = {}) {
    super();
    this.brokers.push(...lab.clients.map((guest, i) => new LabBroker(guest, i + 1, settings)));
  }

  override get reachable(): LabBroker[] {
    return this.brokers.filter(({ isServing, guest }) => isServing && guest.isHealthy);
  }

  get bootstrap(): string {
    return this.reachable.map(({ host, port }) => `${host}:${port}`).join(",");
  }

  /** Starts the brokers that do not run, and waits until all brokers know each other. */
  async start(): Promise<void> {
    const { brokers } = this;
    await Promise.all(brokers.filter(({ isServing }) => !isServing).map((broker) => broker.start()));
    for (const broker of brokers) {
      const knowsAll = async () => (await this.metadata([], broker)).brokers.length === brokers.length;
      await until(knowsAll, "all brokers to join", TIMEOUT_MS);
    }
  }

  async controller(): Promise<LabBroker> {
    return this.brokers[(await this.metadata()).controllerId - 1];
  }

  /** Returns a broker that is not the controller. */
  async plainBroker(): Promise<LabBroker> {
    const controller = await this.controller();
    return this.brokers.findLast((broker) => broker !== controller)!;
  }

  /** Moves a partition, and waits until the metadata names the new leader. */
  async move(name: string, partitionIndex: number, to: LabBroker): Promise<void> {
    // The creation of a topic waits only a second for the other brokers.
    const isKnown = async () => (await this.metadata([name], to)).topics[0].partitions[partitionIndex]?.leaderId >= 0;
    await until(isKnown, `${name} to be known`, TIMEOUT_MS);
    await this.reassign(name, [partitionIndex], to);
    await until(async () => await this.leaderOf(name, partitionIndex) === to, `${name} to move`, TIMEOUT_MS);
  }

  /** Begins to move partitions. */
  async reassign(name: string, partitions: readonly number[], to: LabBroker, asked = to): Promise<void> {
    const { responses } = await askAny(
      [asked],
      alterPartitionReassignmentsRequest,
      alterPartitionReassignmentsResponse,
      0,
      {
        timeoutMs: TIMEOUT_MS,
        topics: [{ name, partitions: partitions.map((partitionIndex) => ({ partitionIndex, replicas: [to.nodeId] })) }],
      },
    );
    assert.deepEqual(responses[0].partitions.map(({ errorCode }) => errorCode), partitions.map(() => 0));
  }

  /** Writes one record to a partition, and retries until it is acknowledged. */
  async produce(name: string, index: number, value = "x"): Promise<void> {
    const records = buildBatch({ timestamp: Date.now(), records: [{ key: "key", value }] });
    const isAcknowledged = async () => {
      const leader = await this.leaderOf(name, index);
      if (!this.reachable.includes(leader)) return false;
      const { responses } = await askAny([leader], produceRequest, produceResponse, 9, {
        acks: -1,
        timeoutMs: TIMEOUT_MS,
        topicData: [{ name, topicId: ZERO_UUID, partitionData: [{ index, records }] }],
      });
      return responses[0].partitionResponses[0].errorCode === 0;
    };
    await until(isAcknowledged, `a record in ${name}/${index}`, TIMEOUT_MS);
  }

  /** Returns the paths in the data folder that match a shell pattern, as the server has them. */
  async paths(pattern: string): Promise<Set<string>> {
    return new Set((await this.lab.server.sh(`ls -d ${DATA}/${pattern} 2>/dev/null || true`)).match(/.+/g));
  }

  async count(pattern: string): Promise<number> {
    return (await this.paths(pattern)).size;
  }

  printLogs(): void {
    for (const { nodeId, logs } of this.brokers) console.error(`broker ${nodeId}:\n${logs}`);
  }
}
