/** Snapshots, deleted topics, clones and restores. Every function throws `BrokerRefusal` or `CommandFailure`. */

import type { RetentionReport } from "../../backup/restored_settings.ts";
import type { SnapshotHole } from "../../backup/snapshots/snapshot_store.ts";
import { counted } from "../../base/counted.ts";
import { offsetsText } from "../../base/offset_range.ts";
import { sizeText, tableLines, timeText } from "../../base/text_table.ts";
import type { Progress } from "../../broker/backup/snapshots/jobs.ts";
import type { KeptRecords, TopicCopy } from "../../broker/backup/snapshots/topic_copies.ts";
import type { CloneReport } from "../../broker/backup/snapshots/topic_recovery.ts";
import { ClusterClient } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";
import {
  cloneTopicRequest,
  cloneTopicResponse,
  createSnapshotRequest,
  createSnapshotResponse,
  deleteSnapshotRequest,
  deleteSnapshotResponse,
  findCopiesRequest,
  findCopiesResponse,
  listDeletedTopicsRequest,
  listDeletedTopicsResponse,
  listSnapshotsRequest,
  listSnapshotsResponse,
  purgeTopicRequest,
  purgeTopicResponse,
  tryUndeleteRequest,
  tryUndeleteResponse,
  undeleteTopicRequest,
  undeleteTopicResponse,
} from "../../protocol/messages/snapshots.ts";
import type { AnyMessage, InputOf, ValueOf } from "../../protocol/schema.ts";
import { describeConfigs, ResourceType } from "./configs.ts";
import { requireSuccess, runJob } from "./jobs.ts";

type Order<Request extends AnyMessage> = Omit<InputOf<Request>, "jobId">;
export type ListedSnapshot = ValueOf<typeof listSnapshotsResponse>["snapshots"][number];

interface UndeleteReport {
  readonly topic: string;
  readonly topicId: string;
  readonly partitions: number;
  readonly retention: RetentionReport;
  /** The groups whose offsets did not get the new name, because the caller may not commit them. */
  readonly leftGroupCount: number;
}

/** Returns the snapshots, oldest first. */
export async function listSnapshots(client: ClusterClient): Promise<ListedSnapshot[]> {
  return requireSuccess("snapshots", await client.any(listSnapshotsRequest, listSnapshotsResponse, {})).snapshots;
}

/** Says which topics a snapshot has. */
export function snapshotContent({ isOfCluster, topics }: ListedSnapshot): string {
  if (isOfCluster) return `the cluster with ${counted(topics.length, "topic")}`;
  return topics.length > 0 && topics.length <= 3 ? topics.join(", ") : counted(topics.length, "topic");
}

export async function createSnapshot(
  client: ClusterClient,
  params: Order<typeof createSnapshotRequest>,
  onProgress?: Progress,
) {
  const options = { subject: "snapshot", onProgress };
  return await runJob(client, createSnapshotRequest, createSnapshotResponse, params, options) as ListedSnapshot & {
    heldMs: number;
    holes: SnapshotHole[];
  };
}

/** @param snapshot an id or a name */
export async function deleteSnapshot(client: ClusterClient, snapshot: string) {
  const options = { subject: `snapshot ${snapshot}` };
  return await runJob(client, deleteSnapshotRequest, deleteSnapshotResponse, { snapshot }, options) as { id: string };
}

/** Returns the settings by which the controller takes snapshots. No topics mean the whole cluster. */
export async function snapshotSchedule(client: ClusterClient) {
  const { controllerId } = await client.metadata([]);
  const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.broker, name: String(controllerId) }]);
  const valueOf = (name: string) => configs.find((config) => config.name === name)?.value ?? "";
  return {
    intervalMs: Number(valueOf("snapshot.interval.ms")),
    keep: Number(valueOf("snapshot.retention.count")),
    topics: valueOf("snapshot.topics").split(",").filter((name) => name !== ""),
  };
}

/** Returns the topics that can be undeleted, oldest first. */
export async function listDeletedTopics(client: ClusterClient) {
  const reply = await client.any(listDeletedTopicsRequest, listDeletedTopicsResponse, {});
  return requireSuccess("deleted topics", reply).topics.map(({ origins: _, ...topic }) => topic);
}

export async function copiesOf(client: ClusterClient, params: Order<typeof findCopiesRequest>): Promise<TopicCopy[]> {
  const options = { subject: `topic ${params.topic}` };
  return await runJob(client, findCopiesRequest, findCopiesResponse, params, options) as TopicCopy[];
}

export async function tryUndelete(
  client: ClusterClient,
  params: Order<typeof tryUndeleteRequest>,
): Promise<KeptRecords[]> {
  const options = { subject: `topic ${params.newName}` };
  return await runJob(client, tryUndeleteRequest, tryUndeleteResponse, params, options) as KeptRecords[];
}

export function holeLines(holes: readonly SnapshotHole[] = []): string[] {
  return holes.map((one) =>
    `${partitionKey(one)} lacks ${offsetsText(one.offsets)}, which it had lost before it was copied.`
  );
}

export function deletedTopicLines(all: Awaited<ReturnType<typeof listDeletedTopics>>): string[] {
  const hasSizes = all.some(({ bytes }) => bytes >= 0);
  return tableLines(
    ["TOPIC", "#PARTITIONS", "DELETED", "KEPT UNTIL", "ID", "DELETED BY", ...hasSizes ? ["#SIZE AT LEAST"] : []],
    all.map(({ name, partitionCount, deletedMs, expiresMs, topicId, deletedBy, bytes }) => [
      ...[name, partitionCount, timeText(deletedMs), timeText(expiresMs), topicId, deletedBy],
      ...hasSizes ? [bytes < 0 ? null : sizeText(bytes)] : [],
    ]),
  );
}

/** Resolves to the number of deleted topics that were purged. */
export async function purgeTopic(client: ClusterClient, params: Order<typeof purgeTopicRequest>) {
  return await runJob(client, purgeTopicRequest, purgeTopicResponse, params, {
    subject: `topic ${params.topic}`,
  }) as number;
}

export async function undeleteTopic(
  client: ClusterClient,
  params: Order<typeof undeleteTopicRequest>,
  onProgress?: Progress,
) {
  const options = { subject: `topic ${params.newName}`, onProgress };
  const result = await runJob(client, undeleteTopicRequest, undeleteTopicResponse, params, options);
  return result as UndeleteReport;
}

export async function cloneTopic(
  client: ClusterClient,
  params: Order<typeof cloneTopicRequest>,
  onProgress?: Progress,
) {
  const options = { subject: `topic ${params.newName}`, onProgress };
  return await runJob(client, cloneTopicRequest, cloneTopicResponse, params, options) as CloneReport;
}
