/** Implements `kaas snapshots`. */

import { planSettings } from "../../../lib/admin/operations/changes/settings.ts";
import { planSnapshot, planSnapshotDeletion } from "../../../lib/admin/operations/changes/snapshots.ts";
import { ResourceType } from "../../../lib/admin/operations/configs.ts";
import { listSnapshots, snapshotContent, snapshotSchedule } from "../../../lib/admin/operations/snapshots.ts";
import { sizeText, table, timeText } from "../../../lib/base/text_table.ts";
import type { CommandContext } from "../../command_context.ts";
import { parseInterval } from "../../records/position.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { outcomeOf, perform, printOutcome } from "../perform.ts";

type TopicsOptions = ConnectedOptions & { readonly topics?: string[] | undefined };

export function create(context: CommandContext, name: string | null, options: TopicsOptions): Promise<void> {
  return perform(context, options, planSnapshot, { name, topics: options.topics ?? null });
}

export async function list(context: CommandContext, options: ConnectedOptions): Promise<void> {
  printResult(context, options, await withCluster(context, options, listSnapshots), (all) =>
    table(
      ["ID", "NAME", "KIND", "TAKEN", "#SIZE", "CONTENT"],
      all.map((one) => [one.id, one.name, one.kind, timeText(one.takenMs), sizeText(one.bytes), snapshotContent(one)]),
    ));
}

export function deleteSnapshots(
  context: CommandContext,
  snapshots: string[],
  options: ConnectedOptions & { readonly yes?: true | undefined },
): Promise<void> {
  return perform(context, options, planSnapshotDeletion, { snapshots });
}

export async function schedule(
  context: CommandContext,
  options: TopicsOptions & {
    readonly every?: string;
    readonly keep?: number;
    readonly off?: true;
    readonly yes?: true;
  },
): Promise<void> {
  const { every, keep, topics, off } = options;
  const changes = new Map<string, string>();
  if (every !== undefined) changes.set("snapshot.interval.ms", String(parseInterval("--every", every)));
  if (off) changes.set("snapshot.interval.ms", "0");
  if (keep !== undefined) changes.set("snapshot.retention.count", String(keep));
  if (topics !== undefined) changes.set("snapshot.topics", topics.join());
  const present = await withCluster(context, options, async (client) => {
    if (changes.size > 0) {
      const params = { resources: [{ type: ResourceType.broker, name: "" }], changes: Object.fromEntries(changes) };
      const outcome = await outcomeOf(context, options, client, (one) => planSettings(client, one), params);
      printOutcome(context, {}, { ...outcome, lines: [] });
    }
    return await snapshotSchedule(client);
  });
  printResult(context, options, present, ({ intervalMs, keep, topics }) => {
    if (intervalMs === 0) return "no snapshots are scheduled\n";
    const [unit, ms] = Object.entries({ d: 864e5, h: 36e5, m: 6e4 }).find(([, ms]) => intervalMs % ms === 0) ??
      ["s", 1000];
    return `a snapshot of ${topics.join(", ") || "the whole cluster"} every ${
      intervalMs / ms
    }${unit}, keeping ${keep}\n`;
  });
}
