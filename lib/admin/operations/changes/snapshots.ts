/** Creates and deletes snapshots. */

import { sizeText } from "../../../base/text_table.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { createSnapshot, deleteSnapshot, holeLines, listSnapshots, snapshotContent } from "../snapshots.ts";
import { identityFact, NO_BASIS, unlessHidden } from "./basis.ts";
import { forEachItem, type Plan } from "./plan.ts";

export interface SnapshotCreation {
  readonly name: string | null;
  /** Names, or prefixes that end in `*`. Null for the whole cluster. */
  readonly topics: readonly string[] | null;
}

export function planSnapshot(client: ClusterClient, params: SnapshotCreation): Plan {
  return {
    subject: params.name === null ? "the snapshots" : `snapshot ${params.name}`,
    loss: null,
    basis: NO_BASIS,
    async run(progress) {
      const result = await createSnapshot(client, params, progress);
      return {
        result,
        lines: [`snapshot ${result.id} created: ${snapshotContent(result)}, ${sizeText(result.bytes)}`],
        failures: holeLines(result.holes),
      };
    },
  };
}

export interface SnapshotDeletion {
  /** IDs or names. */
  readonly snapshots: readonly string[];
}

export function planSnapshotDeletion(client: ClusterClient, { snapshots }: SnapshotDeletion): Plan {
  return {
    subject: `snapshot ${snapshots.join(", ")}`,
    loss: {
      question: `Permanently delete ${snapshots.join(", ")}?`,
      effects: ["Records that only the snapshot still has are gone for good. Topics and clones keep theirs."],
    },
    async basis() {
      const all = await listSnapshots(client).catch(unlessHidden);
      const idOf = (given: string) => all.find(({ id, name }) => id === given || name === given)?.id;
      return snapshots.map((given) => identityFact(`snapshot ${given}`, idOf(given)));
    },
    async run() {
      const { done, failures } = await forEachItem(snapshots, (snapshot) => deleteSnapshot(client, snapshot));
      return { result: done, lines: done.map(({ id }) => `snapshot ${id} deleted`), failures };
    },
  };
}
