/** Implements `kaas cluster|brokers|partitions`. */

import { type ClusterSummary, countBrokers, type PartitionRow } from "../../../lib/admin/operations/cluster_rows.ts";
import { describeHealth, partitionStates, type ReportedPartition } from "../../../lib/admin/operations/health.ts";
import {
  servedBrokers,
  servedPartitions,
  servedPlacement,
  servedSummary,
} from "../../../lib/admin/operations/served_cluster.ts";
import { nullIfUnreachable } from "../../../lib/admin/operations/status.ts";
import { readVolume, withStoredPlacement } from "../../../lib/admin/operations/volume.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { table } from "../../../lib/base/text_table.ts";
import type { Placement } from "../../../lib/cluster/controller/placement.ts";
import { type BrokerRow, brokerRows, stateOfBroker } from "../../../lib/cluster/membership/cluster_report.ts";
import { brokerIdOf } from "../../../lib/cluster/membership/worker_ids.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { partitionKey } from "../../../lib/partition_state.ts";
import { healthHeader } from "../../../lib/security/authentication/cluster_secret.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { usedDataFolderOf } from "../../volume/data_folder.ts";
import {
  type ConnectedOptions,
  hasClusterFlag,
  printResult,
  usesKubernetesDiscovery,
  withCluster,
} from "../cluster_options.ts";

export interface VolumeOptions {
  readonly data?: string | undefined;
  readonly json?: true | undefined;
}

/** Selects the source of cluster information: the data folder or a broker. */
export type SourceOptions = VolumeOptions & ConnectedOptions;

/** Reports whether to query a broker instead of the data folder. @throws {UsageError} if both are given */
function asksBroker({ environment }: CommandContext, options: SourceOptions): boolean {
  const { data, bootstrap } = options;
  if (data !== undefined && bootstrap !== undefined) {
    throw new UsageError(["--data and --bootstrap are mutually exclusive"]);
  }
  if (data !== undefined && usesKubernetesDiscovery(options)) {
    throw new UsageError(["--data: cannot be combined with --cluster, --namespace, --kube-context"]);
  }
  if (data !== undefined && options.profile !== undefined) {
    throw new UsageError(["--data and --profile are mutually exclusive"]);
  }
  return data === undefined &&
    (hasClusterFlag(options) || !environment.KAAS_DATA ||
      Boolean(environment.KAAS_PROFILE || environment.KAAS_BOOTSTRAP));
}

/** Runs `run` on the cluster that the options name. Their `timeout` is for the moves, and not for each request. */
export async function withPlacement(
  context: CommandContext,
  options: SourceOptions,
  run: (placement: Placement, client: ClusterClient | null) => Promise<void>,
) {
  if (asksBroker(context, options)) {
    return await withCluster(
      context,
      { ...options, timeout: undefined },
      (client) => run(servedPlacement(client), client),
    );
  }
  const folder = await usedDataFolderOf(context, options);
  await context.giveUp("env", "net");
  await withStoredPlacement(folder, (placement) => run(placement, null));
}

export async function cluster(context: CommandContext, options: SourceOptions): Promise<void> {
  const facts = asksBroker(context, options)
    ? await withCluster(context, options, servedSummary)
    : await volumeSummary(context, options);
  printResult(
    context,
    options,
    facts,
    ({ brokers, ...facts }) =>
      `controller ${facts.controller ?? "none"} in epoch ${facts.controllerEpoch ?? "-"}, ` +
      `assignment ${facts.assignmentVersion ?? "-"}\n` +
      `${counted(brokers.up, "broker")} up of ${brokers.known} known, ${brokers.draining ?? "-"} draining\n` +
      `${counted(facts.topics, "topic")}, ${counted(facts.partitions, "partition")}: ${facts.moving} moving, ` +
      `${facts.withoutLiveLeader} without a live leader\n`,
  );
}

async function volumeSummary(context: CommandContext, options: VolumeOptions): Promise<ClusterSummary> {
  const folder = await usedDataFolderOf(context, options);
  await context.giveUp("env", "net", "write");
  const { controller, assignment, brokers } = await readVolume(folder, { watch: true });
  const alive = new Set(brokers.filter(({ state }) => state === "up").map(({ nodeId }) => `kaas-${nodeId}`));
  const partitions = assignment?.partitions ?? [];
  return {
    source: folder,
    controller: controller === null || controller.released ? null : controller.holder,
    controllerEpoch: controller?.epoch ?? null,
    assignmentVersion: assignment?.assignmentVersion ?? null,
    brokers: countBrokers(brokers),
    topics: assignment?.topics?.length ?? 0,
    partitions: partitions.length,
    moving: partitions.filter(({ moveTo }) => moveTo !== undefined).length,
    withoutLiveLeader: partitions.filter(({ broker }) => !alive.has(broker)).length,
  };
}

export async function brokers(context: CommandContext, options: SourceOptions): Promise<void> {
  const nodes: readonly BrokerRow[] = asksBroker(context, options)
    ? await withCluster(context, options, servedBrokers)
    : await volumeBrokers(context, options);
  const rows = brokerRows(nodes).map((row) => ({ ...row, state: stateOfBroker(row) }));
  const hasWorkers = rows.length < nodes.length;
  printResult(context, options, rows, (rows) =>
    table(
      [
        "#NODE",
        "STATE",
        "#EPOCH",
        "#PARTITIONS",
        "#COORDINATORS",
        "HOST",
        "ADDRESSES",
        ...hasWorkers ? ["WORKERS"] : [],
      ],
      rows.map((one) => [
        one.nodeId,
        one.draining && !one.state.startsWith("drain") ? `${one.state}, drained` : one.state,
        one.brokerEpoch,
        one.partitions,
        one.coordinators,
        one.host,
        one.addresses.join(" "),
        ...hasWorkers ? [one.workers?.map(workerCell).join(" ") ?? one.nodeId] : [],
      ]),
    ));
}

function workerCell({ nodeId, state }: BrokerRow): string {
  return state === "up" ? String(nodeId) : `${nodeId}(${state})`;
}

async function volumeBrokers(context: CommandContext, options: VolumeOptions): Promise<readonly BrokerRow[]> {
  const folder = await usedDataFolderOf(context, options);
  await context.giveUp("env", "net", "write");
  return (await readVolume(folder, { watch: true })).brokers;
}

export interface PartitionsOptions extends SourceOptions {
  readonly broker?: number | undefined;
  readonly states?: true | undefined;
  readonly health?: readonly string[] | undefined;
}

/** A partition with its state on the leader, or on another broker that has not released it yet. */
interface StatedRow extends PartitionRow {
  readonly state: string | null;
  readonly since: string | null;
  readonly why: string | null;
}

export async function partitions(
  context: CommandContext,
  topics: readonly string[],
  options: PartitionsOptions,
): Promise<void> {
  const urls = options.health ?? [];
  const wantsStates = options.states === true || urls.length > 0;
  const found = asksBroker(context, options)
    ? await withCluster(context, options, async (client) => ({
      rows: await servedPartitions(client),
      told: wantsStates && urls.length === 0 ? await servedStates(client) : await statesAt(urls, null),
    }))
    : await volumePartitions(context, options, wantsStates);
  const known = new Set(found.rows.map(({ topic }) => topic));
  const unknown = topics.filter((topic) => !known.has(topic));
  if (unknown.length > 0) throw new CommandFailure(`there is no topic ${unknown.join(", ")}`);
  const shown = found.rows
    .filter(({ topic }) => topics.length === 0 || topics.includes(topic))
    .filter(({ leader }) =>
      options.broker === undefined || [leader, brokerIdOf(leader ?? -1)].includes(options.broker)
    );
  if (!wantsStates) {
    return printResult(context, options, shown, (rows) => table(PARTITION_TITLES, rows.map(partitionCells)));
  }
  const stated = withStates(shown, found.told);
  printResult(
    context,
    options,
    stated,
    (rows) =>
      table(
        [...PARTITION_TITLES, "STATE", "SINCE", "WHY"],
        rows.map((row) => [...partitionCells(row), row.state, row.since, row.why]),
      ),
  );
}

const PARTITION_TITLES = ["TOPIC", "#PARTITION", "#LEADER", "#EPOCH", "#MOVES TO", "#PREFERRED LEADER"];

function partitionCells(one: PartitionRow) {
  return [one.topic, one.partition, one.leader, one.leaderEpoch, one.movesTo, one.chosen];
}

async function volumePartitions(context: CommandContext, options: PartitionsOptions, wantsStates: boolean) {
  const folder = await usedDataFolderOf(context, options);
  await context.giveUp("env", "write", ...(wantsStates ? [] : ["net"] as const));
  const { assignment, brokers } = await readVolume(folder, { watch: wantsStates });
  const nodeIdOf = (broker: string | undefined) => broker === undefined ? null : Number(/\d+$/.exec(broker)?.[0] ?? -1);
  const rows = (assignment?.partitions ?? []).map(({ topic, partition, broker, epoch, moveTo, preferred }) => ({
    topic,
    partition,
    leader: nodeIdOf(broker),
    leaderEpoch: epoch,
    movesTo: nodeIdOf(moveTo),
    chosen: nodeIdOf(preferred),
  }));
  if (!wantsStates) return { rows, told: [] };
  const urls = [...options.health ?? [], ...brokers.flatMap(({ state, health }) => state === "up" && health || [])];
  if (urls.length === 0) {
    throw new CommandFailure("no broker advertises a health endpoint; use --bootstrap instead of --data");
  }
  return { rows, told: await statesAt(urls, await healthHeader(realDisk, folder)) };
}

async function statesAt(urls: readonly string[], authorization: string | null): Promise<ReportedPartition[]> {
  return (await Promise.all(urls.map((url) => partitionStates(url, authorization)))).flat();
}

async function servedStates(client: ClusterClient): Promise<ReportedPartition[]> {
  const ask = (nodeId: number) => nullIfUnreachable(describeHealth(client, nodeId, { includePartitions: true }));
  return (await Promise.all((await client.nodeIds()).map(ask))).flatMap((answer) => answer?.partitions ?? []);
}

/** Adds the states that brokers report. */
function withStates(rows: readonly PartitionRow[], told: readonly ReportedPartition[]): StatedRow[] {
  const states = new Map(told.map((one) => [partitionKey(one), one]));
  return rows.map((row) => {
    const one = states.get(partitionKey(row));
    return { ...row, state: one?.state ?? null, since: one?.since ?? null, why: one?.why ?? null };
  });
}
