/** Deleted topics and snapshots. */

import * as z from "zod";
import { list, text } from "../../../../operations/declaration.ts";
import { planCopy, planUndeletion } from "../../../operations/changes/recovery.ts";
import { planSnapshot, planSnapshotDeletion } from "../../../operations/changes/snapshots.ts";
import { planTopicPurge } from "../../../operations/changes/topics.ts";
import { listDeletedTopics, listSnapshots } from "../../../operations/snapshots.ts";
import { change, query, textsByName } from "./operation.ts";

const deletedTopic = { topic: text, topicId: z.guid() };

/** The preview shows what a snapshot lacks, and the person confirms that. */
const acceptsLosses = true;

export const snapshots = {
  deletedTopics: query({}, async (_, client) => (await listDeletedTopics(client)).toReversed()),
  undeleteTopic: change(
    { ...deletedTopic, newName: text, replaces: z.boolean().optional(), settings: textsByName.optional() },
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
    ({ snapshot, ...params }, client) =>
      planCopy(client, { kind: "clone", ...params, from: { snapshot, acceptsLosses } }),
  ),
  restoreTopic: change(
    { snapshot: text, topic: text },
    ({ snapshot, topic }, client) =>
      planCopy(client, { kind: "restore", topic, newName: topic, from: { snapshot, acceptsLosses } }),
  ),
};
