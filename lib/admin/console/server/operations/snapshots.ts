/** Deleted topics and snapshots. */

import * as z from "zod";
import { CommandFailure } from "../../../../base/command_errors.ts";
import {
  cloneTopic,
  createSnapshot,
  deleteSnapshot,
  listDeletedTopics,
  listSnapshots,
  purgeTopic,
  undeleteTopic,
} from "../../../operations/snapshots.ts";
import { change, list, query, text, textsByName } from "./operation.ts";
import { configsOf } from "./topics.ts";

const deletedTopic = { topic: text, topicId: z.guid() };

export const snapshots = {
  deletedTopics: query({}, async (_, client) => (await listDeletedTopics(client)).reverse()),
  undeleteTopic: change(
    { ...deletedTopic, newName: text, settings: textsByName.optional() },
    (order, client) => undeleteTopic(client, { ...order, configs: configsOf(order.settings) }),
  ),
  purgeTopic: change(deletedTopic, (order, client) => purgeTopic(client, order)),
  snapshots: query({}, async (_, client) => (await listSnapshots(client)).reverse()),
  createSnapshot: change(
    { name: text.nullable(), topics: list(text).nullable() },
    (order, client) => createSnapshot(client, order),
  ),
  deleteSnapshot: change({ snapshot: text }, ({ snapshot }, client) => deleteSnapshot(client, snapshot)),
  cloneTopic: change(
    { snapshot: text, topic: text, newName: text, settings: textsByName.optional() },
    async (order, client) => {
      if (order.topic === order.newName) throw new CommandFailure("a clone needs a new name");
      await cloneTopic(client, { ...order, groups: [], configs: configsOf(order.settings) });
    },
  ),
};
