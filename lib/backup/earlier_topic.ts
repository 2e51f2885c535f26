/** Finds a topic that had a name before its present owner. A restore by that name would not find it. */

import { lifeOf, type LivingTopic } from "../cluster/topics/erasure_list.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import type { RecoveryPoint } from "./assessment.ts";
import { Chain } from "./increments/chain.ts";
import { findPoint } from "./increments/point.ts";
import { readTopics } from "./repository/layout.ts";
import { isInLineage } from "./repository/promotions.ts";
import { backupKey, type Repository } from "./repository/repository.ts";

/**
 * Returns the last time before a point at which the backups have another topic with the name of the point's topic; null if
 * there is none.
 * @param searchesAll whether to read all incremental backups, which finds a topic that lived between two base backups.
 * Otherwise, only those of the point are read, and of a base backup that has such a topic
 * @throws {StoreError}
 */
export async function earlierTopicMs(
  repository: Repository,
  point: RecoveryPoint,
  searchesAll: boolean,
): Promise<number | null> {
  const { backup: newest, lineage, topics: [topic] } = point;
  const isEarlier = (one: LivingTopic) => one.name === topic.name && lifeOf(one) !== lifeOf(topic);
  let last = point.increment;
  for (const id of (await repository.ids()).filter((id) => id <= newest.id && isInLineage(id, lineage)).reverse()) {
    const backup = await repository.backup(backupKey(id)).catch(ignoreLost);
    const topics = backup && await readTopics(repository, backup).catch(ignoreLost);
    if (!topics) continue;
    if (searchesAll || id === newest.id || topics.some(isEarlier)) {
      const query = { last, readBytes: 0, hasTopic: isEarlier };
      const found = await findPoint(new Chain(repository, backup, lineage), query).catch(ignoreLost);
      if (found?.topics.some(isEarlier)) return found.takenMs;
    }
    last = backup.chain?.after ?? 0;
  }
  return null;
}
