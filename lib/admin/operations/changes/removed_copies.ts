/** Finds the snapshots and deleted topics that a change of the brokers' settings lets expire. */

import { recoveryCopyLines } from "../../../backup/snapshots/recovery_copies.ts";
import { isDenial } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { ResourceType } from "../configs.ts";
import { listDeletedTopics, listSnapshots } from "../snapshots.ts";
import { type Loss, shortList } from "./plan.ts";
import { type Change, settingsInForce, touches } from "./settings_in_force.ts";

/** For each limit, a line for each copy that lies beyond a value of it. */
const BEYOND: Readonly<Record<string, (client: ClusterClient, limit: number) => Promise<string[]>>> = {
  "snapshot.retention.count": async (client, count) =>
    recoveryCopyLines((await listSnapshots(client)).filter(({ kind }) => kind === "scheduled").slice(0, -count), []),
  "delete.topic.retention.ms": async (client, ms) =>
    recoveryCopyLines([], (await listDeletedTopics(client)).filter(({ deletedMs }) => deletedMs + ms <= Date.now())),
};

export async function removedCopies(client: ClusterClient, change: Change): Promise<Loss | null> {
  const limits = Object.keys(BEYOND).filter((name) => touches(change, [name]));
  if (limits.length === 0) return null;
  const nodeId = await client.liveController();
  const controller = { type: ResourceType.broker, name: String(nodeId) };
  let lines: string[] = [];
  for (const { before, after } of await settingsInForce(client, nodeId, [controller], limits, change)) {
    for (const name of limits.filter((name) => Number(after[name]) < Number(before[name]))) {
      const unknown = `all that ${name}=${after[name]} does not keep, which you may not list`;
      const beyond = BEYOND[name](client, Number(after[name]));
      lines = lines.concat(await beyond.catch((error) => isDenial(error) ? [unknown] : Promise.reject(error)));
    }
  }
  return lines.length === 0 ? null : {
    question: "Permanently delete these copies?",
    effects: [],
    estimate: {
      lines: ["These copies are deleted for good:", ...shortList(lines).map((line) => `- ${line}`)],
      count: lines.length,
    },
  };
}
