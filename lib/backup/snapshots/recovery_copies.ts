/** Names the snapshots and deleted topics that a command is about to remove. No backup has them. */

import type { DeletedTopic } from "../../cluster/topics/deleted_topics.ts";
import type { Snapshot } from "./snapshot_store.ts";

/** Returns a line for each. */
export function recoveryCopyLines(
  snapshots: readonly (Pick<Snapshot, "id" | "name" | "takenMs"> & { readonly kind: string })[],
  deleted: readonly Pick<DeletedTopic, "name" | "deletedMs">[],
): string[] {
  const time = (ms: number) => new Date(ms).toISOString();
  return [
    ...snapshots.map(({ id, name, kind, takenMs }) => `${kind} snapshot ${name ?? id}, taken at ${time(takenMs)}`),
    ...deleted.map(({ name, deletedMs }) => `topic ${name}, which was deleted at ${time(deletedMs)}`),
  ];
}
