/** Lists snapshots, deleted topics and backups. Every function throws `BrokerRefusal` or `CommandFailure`. */

import type { SnapshotHole } from "../../backup/snapshots/snapshot_store.ts";
import { counted } from "../../base/counted.ts";
import { offsetsText } from "../../base/offset_range.ts";
import { sizeText, tableLines, timeText } from "../../base/text_table.ts";
import { ClusterClient } from "../../network/client/cluster_client.ts";
import type { Output } from "../../operations/table.ts";
import { partitionKey } from "../../partition_state.ts";
import { call } from "./call.ts";
import { describeConfigs, ResourceType } from "./configs.ts";

export type ListedSnapshot = Output<"ListSnapshots">[number];

/** Returns the snapshots, oldest first. */
export function listSnapshots(client: ClusterClient): Promise<Output<"ListSnapshots">> {
  return call(client, "ListSnapshots", {}, { subject: "snapshots" });
}

/** Says which topics a snapshot has. */
export function snapshotContent({ isOfCluster, topics }: ListedSnapshot): string {
  if (isOfCluster) return `the cluster with ${counted(topics.length, "topic")}`;
  return topics.length > 0 && topics.length <= 3 ? topics.join(", ") : counted(topics.length, "topic");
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
export function listDeletedTopics(client: ClusterClient): Promise<Output<"ListDeletedTopics">> {
  return call(client, "ListDeletedTopics", {}, { subject: "deleted topics" });
}

/** @param assesses whether the controller should check the object store now, which costs requests */
export function backupStatus(client: ClusterClient, { assesses = false } = {}): Promise<Output<"DescribeBackup">> {
  return call(client, "DescribeBackup", { assesses }, { subject: "backup", to: "controller" });
}

export function holeLines(holes: readonly SnapshotHole[] = []): string[] {
  return holes.map((one) =>
    `${partitionKey(one)} lacks ${offsetsText(one.offsets)}, which it had lost before it was copied.`
  );
}

export function deletedTopicLines(all: Output<"ListDeletedTopics">): string[] {
  const hasSizes = all.some(({ bytes }) => bytes >= 0);
  return tableLines(
    ["TOPIC", "#PARTITIONS", "DELETED", "KEPT UNTIL", "ID", "DELETED BY", ...hasSizes ? ["#SIZE AT LEAST"] : []],
    all.map(({ name, partitionCount, deletedMs, expiresMs, topicId, deletedBy, bytes }) => [
      ...[name, partitionCount, timeText(deletedMs), timeText(expiresMs), topicId, deletedBy],
      ...hasSizes ? [bytes < 0 ? null : sizeText(bytes)] : [],
    ]),
  );
}
