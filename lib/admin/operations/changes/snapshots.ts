/** Creates and deletes snapshots. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { sizeText } from "../../../base/text_table.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { call } from "../call.ts";
import { existingTopics } from "../partitions.ts";
import { holeLines, listSnapshots, snapshotContent } from "../snapshots.ts";
import { identityFact, unlessHidden } from "./basis.ts";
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
    async basis() {
      await existingTopics(client, params.topics?.filter((name) => !name.endsWith("*")) ?? []).catch(unlessHidden);
      const all = params.name === null ? [] : await listSnapshots(client).catch(unlessHidden);
      if (all.some(({ name }) => name === params.name)) {
        throw new CommandFailure(`snapshot ${params.name} already exists`);
      }
      return [];
    },
    async run(progress) {
      const result = await call(client, "CreateSnapshot", params, { subject: "snapshot", progress });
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

export async function planSnapshotDeletion(client: ClusterClient, { snapshots }: SnapshotDeletion): Promise<Plan> {
  const all = await listSnapshots(client);
  const idOf = (given: string) => all.findLast(({ id, name }) => id === given || name === given)?.id;
  const doomed = snapshots.filter((given) => idOf(given) !== undefined);
  const absent = snapshots.filter((given) => idOf(given) === undefined).map((given) => `there is no snapshot ${given}`);
  return {
    subject: `snapshot ${snapshots.join(", ")}`,
    loss: doomed.length === 0 ? null : {
      question: `Permanently delete ${doomed.join(", ")}?`,
      effects: ["Records that only the snapshot still has are gone for good. Topics and clones keep theirs."],
    },
    basis() {
      if (doomed.length === 0) throw new CommandFailure(absent.join("; "));
      return snapshots.map((given) => identityFact(`snapshot ${given}`, idOf(given)));
    },
    async run() {
      const remove = (given: string) =>
        call(client, "DeleteSnapshot", { id: idOf(given)! }, { subject: `snapshot ${given}` });
      const { done, failures } = await forEachItem(doomed, remove);
      return {
        result: done,
        lines: done.map(({ id }) => `snapshot ${id} deleted`),
        failures: [...absent, ...failures],
      };
    },
  };
}
