/** Asks brokers how they are, and assesses the cluster for `kaas health` and the console. */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode } from "../../base/errors.ts";
import { SHORT_OF_SPACE } from "../../base/observability/health.ts";
import { sizeText } from "../../base/text_table.ts";
import { type BrokerRow, brokerRows, stateOfBroker } from "../../cluster/membership/cluster_report.ts";
import { brokerIdOf } from "../../cluster/membership/worker_ids.ts";
import { BrokerRefusal, isDenial } from "../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../network/client/cluster_client.ts";
import { UnsupportedApi } from "../../network/client/connection.ts";
import type { Input, Output } from "../../operations/table.ts";
import { call, OtherRelease } from "./call.ts";
import { servedBrokers } from "./served_cluster.ts";
import { backupStatus } from "./snapshots.ts";
import { nullIfUnreachable } from "./status.ts";
import { topicUsage } from "./topic_usage.ts";

/** A partition's state on one broker. */
export type ReportedPartition = Output<"DescribeHealth">["partitions"][number];

const TIMEOUT_MS = 5000;
const NAMED_TOPICS = 3;
/** Begins the notes on how a backup was checked, which call for no action. */
const STORE_CHECK_PREFIX = "The object store ";

/** Returns the states of all partitions on the broker with this health URL. @throws {CommandFailure} */
export async function partitionStates(
  url: string,
  authorization: string | null,
): Promise<readonly ReportedPartition[]> {
  const endpoint = `${url.replace(/\/$/, "")}/partitions`;
  try {
    const response = await fetch(endpoint, {
      headers: authorization ? { authorization } : {},
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    const states: unknown = await response.json();
    if (!Array.isArray(states)) throw new Error("response is not a list of partitions");
    return states as readonly ReportedPartition[];
  } catch (error) {
    throw new CommandFailure(`${endpoint.replace(/\/\/.*@/, "//")}: ${error instanceof Error ? error.message : error}`);
  }
}

/** `degraded`: clients are served, but an operator should act. `unavailable`: some or all clients are not served. */
const verdicts = ["healthy", "degraded", "unavailable"] as const;

/** A reason for a verdict. With `healthy`, it is only a remark. */
export interface HealthReason {
  readonly verdict: (typeof verdicts)[number];
  /** The kind of reason, for scripts. */
  readonly check: string;
  /** The first of `nodeIds`. */
  readonly nodeId: number | null;
  /** The brokers that it is about. */
  readonly nodeIds: number[];
  readonly text: string;
}

/** Returns what a broker says of itself. @throws {BrokerRefusal | CommandFailure} */
export function describeHealth(
  client: ClusterClient,
  nodeId: number,
  wanted: Input<"DescribeHealth"> = {},
): Promise<Output<"DescribeHealth">> {
  return call(client, "DescribeHealth", wanted, { subject: `broker ${nodeId}`, to: nodeId });
}

function reasonOf(verdict: HealthReason["verdict"], check: string, nodeId: number | null, text: string): HealthReason {
  const nodeIds = nodeId === null ? [] : [brokerIdOf(nodeId)];
  return { verdict, check, nodeId: nodeIds.at(0) ?? null, nodeIds, text };
}

/**
 * Judges which partitions and brokers serve clients: the checks `partitions` and `brokers`.
 * @param answering the node IDs of those that respond
 */
export function availability(
  { topics, brokers: listed }: Awaited<ReturnType<ClusterClient["metadata"]>>,
  nodes: readonly BrokerRow[],
  answering: ReadonlySet<number>,
): { unavailable: number; reasons: HealthReason[] } {
  const reasons: HealthReason[] = [];
  const add = (...reason: Parameters<typeof reasonOf>) => reasons.push(reasonOf(...reason));
  const partitions = topics.filter(({ isInternal }) => !isInternal).flatMap(({ partitions }) => partitions);
  const offline = partitions.filter(({ leaderId }) => !answering.has(leaderId)).length;
  if (offline > 0) {
    add("unavailable", "partitions", null, `${counted(offline, "partition")} without a leader that responds`);
  }
  for (const { nodeId, state, coordinators, addresses } of nodes.filter(({ nodeId }) => !answering.has(nodeId))) {
    if (state === "stopped") continue;
    const isListed = listed.some((one) => one.nodeId === nodeId);
    const unreachable = isListed
      ? "does not respond"
      : `is not advertised on this listener; it has ${addresses.join(", ")}`;
    const what = state === "up"
      ? unreachable
      : `is down; if it is gone for good, run kaas forget ${brokerIdOf(nodeId)}`;
    add(coordinators ? "unavailable" : "degraded", "brokers", nodeId, `broker ${nodeId} ${what}`);
  }
  for (const row of brokerRows(nodes)) {
    const state = row.isStopping ? "stopping" : stateOfBroker(row);
    if (/drain|stopping/.test(state)) add("healthy", "brokers", row.nodeId, `broker ${row.nodeId} is ${state}`);
  }
  return { unavailable: offline, reasons };
}

/**
 * Assesses the cluster. The worst reason and the latest warning come first.
 * @throws {BrokerRefusal | CommandFailure}
 */
export async function clusterHealth(client: ClusterClient) {
  const metadata = await client.metadata(null);
  const { topics, controllerId } = metadata;
  const nodes = await servedBrokers(client);
  const up = nodes.filter(({ state }) => state === "up");
  // During a rolling upgrade, a broker of the other release serves clients, but tells nothing. So does Apache Kafka.
  const others = new Map<number, string>();
  const ask = (nodeId: number) =>
    describeHealth(client, nodeId).catch((error) => {
      if (error instanceof OtherRelease || error instanceof UnsupportedApi) others.set(nodeId, error.message);
      throw error;
    });
  const answers = await Promise.all(up.map(({ nodeId }) => nullIfUnreachable(ask(nodeId))));
  const reports = answers.flatMap((answer, at) => answer === null ? [] : { ...answer, nodeId: up[at].nodeId });
  const answering = new Set([...reports.map(({ nodeId }) => nodeId), ...others.keys()]);

  const { reasons } = availability(metadata, nodes, answering);
  const add = (...reason: Parameters<typeof reasonOf>) => reasons.push(reasonOf(...reason));
  for (const [nodeId, text] of others) add("degraded", "release", nodeId, `not checked: ${text}`);
  const problems = reports.flatMap(({ nodeId, problems }) => problems.map((one) => ({ ...one, nodeId })));
  // Brokers share the volume, but each has its own figures for it, which follow the colon.
  const alike = Map.groupBy(problems, ({ check, text }) => check === "volume" ? text.split(": ")[0] : text);
  for (const all of alike.values()) {
    const { check, isOutage, text } = all[0];
    const nodeIds = brokerIdsOf(all);
    // Any unauthenticated client can reach a limit, and must not be able to change the verdict. Settings are the
    // operator's choice. The notice of an expiry comes weeks before any harm.
    const isRemark = ["limits", "settings", "expiry"].includes(check);
    reasons.push({
      verdict: isOutage ? "unavailable" : isRemark ? "healthy" : "degraded",
      check,
      nodeId: nodeIds[0],
      nodeIds,
      text: `${nodeIds.length > 1 ? "brokers" : "broker"} ${nodeIds.join(", ")}: ${text}`,
    });
  }
  if (problems.some(({ check, text }) => check === "volume" && SHORT_OF_SPACE.test(text))) {
    const largest = await largestTopics(client, topics);
    if (largest.length > 0) add("healthy", "volume", null, `the largest topics are ${largest.join(", ")}`);
  }
  if (reports.some(({ nodeId }) => nodeId === controllerId)) {
    for (const { verdict, text } of await backupReasons(client)) add(verdict, "backup", null, text);
  }

  const brokers = brokerRows(nodes).map((row) => {
    const { nodeId, partitions, addresses } = row;
    const workers = reports.filter((one) => brokerIdOf(one.nodeId) === nodeId);
    const { version = null, uptimeMs = null } = workers.at(0) ?? {};
    const connections = workers.length === 0 ? null : workers.reduce((sum, one) => sum + one.connections, 0);
    return { nodeId, state: stateOfBroker(row), version, uptimeMs, partitions, connections, addresses };
  });
  reasons.sort((a, b) => verdicts.indexOf(b.verdict) - verdicts.indexOf(a.verdict));
  const logged = reports.flatMap(({ nodeId, warnings }) => warnings.map((one) => ({ nodeId, ...one })))
    .sort((a, b) => b.atMs - a.atMs);
  const warnings = Array.from(Map.groupBy(logged, ({ message }) => message).values(), (all) => ({
    ...all[0],
    nodeId: brokerIdOf(all[0].nodeId),
    nodeIds: brokerIdsOf(all),
    count: all.reduce((sum, { count }) => sum + count, 0),
  }));
  return { verdict: reasons.at(0)?.verdict ?? "healthy", reasons, brokers, warnings };
}

function brokerIdsOf(reported: readonly { readonly nodeId: number }[]): number[] {
  return [...new Set(reported.map(({ nodeId }) => brokerIdOf(nodeId)))].sort((a, b) => a - b);
}

/** Names the largest topics, as far as their sizes can be found out in time. */
async function largestTopics(client: ClusterClient, topics: readonly TopicMetadata[]): Promise<string[]> {
  const usage = await nullIfUnreachable(topicUsage(client, topics.filter(({ isInternal }) => !isInternal))) ?? [];
  return usage.map(({ topic, bytes, partitions }) => ({
    topic,
    size: partitions.reduce((sum, one) => sum + (one.bytes ?? 0), 0),
    isExact: bytes !== null,
  })).filter(({ size }) => size > 0).sort((a, b) => b.size - a.size).slice(0, NAMED_TOPICS)
    .map(({ topic, size, isExact }) => `${topic} (${isExact ? "" : "at least "}${sizeText(size)})`);
}

/** Returns the status of the backups. Its problems include the remote reads that fail on any broker. */
export async function backupHealth(client: ClusterClient) {
  const status = await backupStatus(client, { assesses: true });
  const nodeIds = status.url === null && status.neededUrls.length === 0 ? [] : await client.nodeIds();
  const answers = await Promise.all(
    nodeIds.map((nodeId) =>
      nullIfUnreachable(describeHealth(client, nodeId)).catch((error) => isDenial(error) ? null : Promise.reject(error))
    ),
  );
  const failing = answers.flatMap((answer) => answer?.problems ?? []).filter(({ check }) =>
    check === "store" || check === "backup"
  );
  const notes = answers.includes(null)
    ? [
      "Not all brokers were asked whether their remote reads fail: that needs a response, and DescribeConfigs on the cluster.",
    ]
    : [];
  const problems = [...status.problems, ...failing.map(({ text }) => text)];
  return { ...status, problems, notes: [...status.notes, ...notes] };
}

async function backupReasons(client: ClusterClient): Promise<Pick<HealthReason, "verdict" | "text">[]> {
  try {
    const status = await nullIfUnreachable(backupStatus(client, { assesses: true }));
    if (status === null) return [{ verdict: "degraded", text: "backup: the controller does not report its status" }];
    return [
      ...status.problems.map((text) => ({ verdict: "degraded" as const, text: `backup: ${text}` })),
      ...status.notes.filter((text) => !text.startsWith(STORE_CHECK_PREFIX))
        .map((text) => ({ verdict: "healthy" as const, text: `backup: ${text}` })),
      ...status.ageMs === null || status.problems.length > 0
        ? []
        : [{ verdict: "healthy" as const, text: `backup: holds all but the last ${Math.ceil(status.ageMs / 1000)} s` }],
      ...status.neededUrls.map((url) => ({
        verdict: "healthy" as const,
        text: `backup: the cluster still needs ${url}, where some of its records are stored`,
      })),
      ...status.formerUrls.filter((url) => !status.neededUrls.includes(url)).map((url) => ({
        verdict: "healthy" as const,
        text:
          `backup: this cluster has left ${url}. Deleted records stay there until you run kaas backup delete ${url}`,
      })),
    ];
  } catch (error) {
    if (!(error instanceof BrokerRefusal)) throw error;
    if (error.code !== ErrorCode.CLUSTER_AUTHORIZATION_FAILED) return [{ verdict: "degraded", text: error.message }];
    return [{ verdict: "healthy", text: "backups were not checked: that needs Describe on the cluster" }];
  }
}
