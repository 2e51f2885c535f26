/** Deleted topics and snapshots. */

import * as z from "zod";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { list, text } from "../../../../operations/declaration.ts";
import { endOffsets } from "../../../../operations/recovery.ts";
import type { Plan } from "../../../operations/changes/plan.ts";
import { type Copy, planCopy, planUndeletion } from "../../../operations/changes/recovery.ts";
import { planSnapshot, planSnapshotDeletion } from "../../../operations/changes/snapshots.ts";
import { planTopicPurge } from "../../../operations/changes/topics.ts";
import { listDeletedTopics, listSnapshots } from "../../../operations/snapshots.ts";
import { bringSchemas } from "../../../schemas/copy_registry.ts";
import { change, query, textsByName } from "./operation.ts";

/** See `Copy`. */
export const counted = z.strictObject({ topicId: z.guid(), endOffsets }).optional();
const deletedTopic = { topic: text, topicId: z.guid() };

/** The preview shows what a snapshot lacks, and the person confirms that. */
const acceptsLosses = true;

/** Plans a copy for a dialog, whose parameters have another shape. */
export async function planCopyFor<Params>(client: ClusterClient, params: Params, copy: Copy): Promise<Plan<Params>> {
  const plan = await planCopy(client, copy, bringSchemas);
  return { ...plan, pinned: { ...params, counted: plan.pinned!.counted } };
}

export const snapshots = {
  deletedTopics: query({}, async (_, client) => (await listDeletedTopics(client)).toReversed()),
  undeleteTopic: change(
    { ...deletedTopic, newName: text, replaces: z.boolean().optional(), settings: textsByName.optional(), counted },
    (params, client) => planUndeletion(client, params),
  ),
  purgeTopic: change(deletedTopic, (params, client) => planTopicPurge(client, params)),
  snapshots: query({}, async (_, client) => (await listSnapshots(client)).toReversed()),
  createSnapshot: change(
    { name: text.nullable(), topics: list(text).nullable() },
    (params, client) => planSnapshot(client, params),
  ),
  deleteSnapshot: change(
    { snapshot: text },
    ({ snapshot }, client) => planSnapshotDeletion(client, { snapshots: [snapshot] }),
  ),
  cloneTopic: change(
    { snapshot: text, topic: text, newName: text, settings: textsByName.optional() },
    (params, client) =>
      planCopyFor(client, params, { ...params, kind: "clone", from: { snapshot: params.snapshot, acceptsLosses } }),
  ),
  restoreTopic: change(
    { snapshot: text, topic: text, counted },
    (params, client) => {
      const from = { snapshot: params.snapshot, acceptsLosses };
      return planCopyFor(client, params, { ...params, kind: "restore", newName: params.topic, from });
    },
  ),
};
