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
    (params, client) => undeleteTopic(client, { ...params, configs: configsOf(params.settings) }),
  ),
  purgeTopic: change(deletedTopic, (params, client) => purgeTopic(client, params)),
  snapshots: query({}, async (_, client) => (await listSnapshots(client)).reverse()),
  createSnapshot: change(
    { name: text.nullable(), topics: list(text).nullable() },
    (params, client) => createSnapshot(client, params),
  ),
  deleteSnapshot: change({ snapshot: text }, ({ snapshot }, client) => deleteSnapshot(client, snapshot)),
  cloneTopic: change(
    { snapshot: text, topic: text, newName: text, settings: textsByName.optional() },
    async (params, client) => {
      if (params.topic === params.newName) throw new CommandFailure("a clone needs a new name");
      await cloneTopic(client, { ...params, groups: [], configs: configsOf(params.settings) });
    },
  ),
};
