/** Makes and verifies backups. */

import { listOf } from "../../../backup/verdict.ts";
import { counted } from "../../../base/counted.ts";
import { sizeText, tableLines } from "../../../base/text_table.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import type { Output } from "../../../operations/table.ts";
import { call } from "../call.ts";
import { backupStatus } from "../snapshots.ts";
import { type Fact, unlessHidden, valueFact } from "./basis.ts";
import type { Outcome, Plan } from "./plan.ts";

export interface BackupRun {
  readonly acceptsLosses: boolean;
}

export async function planBackup(client: ClusterClient, { acceptsLosses }: BackupRun): Promise<Plan> {
  const known = acceptsLosses ? await backupStatus(client).then(({ problems }) => problems, unlessHidden) : [];
  return {
    subject: "the backup",
    loss: !acceptsLosses ? null : {
      question: "Give up what the volume has lost?",
      effects: [
        "Records and topics that the volume has lost, and that cannot be healed, are given up for good.",
        "Until then, the backup may still have them. To keep a topic, restore it from the backup first.",
      ],
      // The backups go on while a person reads, and may find more.
      estimate: known.length === 0
        ? undefined
        : { lines: ["The backups report:", ...listOf(known)], count: known.length },
    },
    basis: () => repositoryFacts(client),
    async run(progress) {
      const result = await call(client, "RunBackup", { acceptsLosses }, { subject: "backup", progress });
      const { id, bytes, uploadedBytes, problems } = result;
      const sizes = `${sizeText(bytes)} of records, ${sizeText(uploadedBytes)} uploaded`;
      return problems.length === 0 ? { result, lines: [`backup ${id} is up to date: ${sizes}`] } : {
        result,
        lines: [`backup ${id} was made, but not every record can be read back:`, ...listOf(problems)],
        failures: ["the backup is incomplete"],
      };
    },
  };
}

function repositoryFacts(client: ClusterClient): Promise<Fact[]> {
  return backupStatus(client).then(({ url }) => [valueFact("the backup's repository", url)], unlessHidden);
}

export interface Verification {
  /** A base backup; null for all that a restore of the latest state needs. */
  readonly backup: string | null;
}

export function planVerification(client: ClusterClient, { backup }: Verification): Plan {
  return {
    subject: backup === null ? "the backup" : `base backup ${backup}`,
    loss: null,
    basis: () => repositoryFacts(client),
    run: async (progress) =>
      verificationOutcome(await call(client, "VerifyBackup", { backup }, { subject: "backup", progress })),
  };
}

export function verificationOutcome(found: Output<"VerifyBackup">): Outcome {
  const rows = found.losses.flatMap(({ key, problem, paths }) =>
    (paths.length > 0 ? paths : ["-"]).map((path) => [`${found.url}/${key}`, problem, path])
  );
  const unreadable = found.unreadableStubs.map((path) => `the records of ${path} cannot be read`);
  return {
    result: found,
    lines: [
      ...unreadable.length === 0 ? [] : ["Not every record of the cluster can be read:", ...listOf(unreadable)],
      ...found.verdict,
      ...rows.length === 0 ? [] : ["", ...tableLines(["OBJECT", "PROBLEM", "PART OF"], rows)],
    ],
    failures: storeFailures({ ...found, isComplete: found.isComplete && unreadable.length === 0 }),
  };
}

export function storeFailures({ isComplete, losses }: Pick<Output<"VerifyBackup">, "isComplete" | "losses">): string[] {
  if (losses.length > 0) return [`the object store has lost ${counted(losses.length, "object")}`];
  return isComplete ? [] : ["not every record can be read back"];
}
