/** Implements `kaas snapshots`. */

import { backupStatus } from "../../../lib/admin/operations/backup.ts";
import { alterConfigs, ResourceType } from "../../../lib/admin/operations/configs.ts";
import {
  createSnapshot,
  deleteSnapshot,
  type ListedSnapshot,
  listSnapshots,
  snapshotSchedule,
} from "../../../lib/admin/operations/snapshots.ts";
import { recoveryCopyLines } from "../../../lib/backup/snapshots/recovery_copies.ts";
import { counted } from "../../../lib/base/counted.ts";
import { sizeText, table, timeText } from "../../../lib/base/text_table.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { withProgress } from "../../progress_bar.ts";
import { parseInterval } from "../../records/position.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";

type TopicsOptions = ConnectedOptions & { readonly topics?: string[] | undefined };

export async function create(context: CommandContext, name: string | null, options: TopicsOptions): Promise<void> {
  const params = { name, topics: options.topics ?? null };
  const snapshot = await withCluster(
    context,
    options,
    (client) => withProgress(context.terminal, (report) => createSnapshot(client, params, report)),
  );
  printResult(
    context,
    options,
    snapshot,
    ({ id, bytes }) => `snapshot ${id} created: ${contentOf(snapshot)}, ${sizeText(bytes)}\n`,
  );
}

export async function list(context: CommandContext, options: ConnectedOptions): Promise<void> {
  printResult(context, options, await withCluster(context, options, listSnapshots), (all) =>
    table(
      ["ID", "NAME", "KIND", "TAKEN", "#SIZE", "CONTENT"],
      all.map((one) => [one.id, one.name, one.kind, timeText(one.takenMs), sizeText(one.bytes), contentOf(one)]),
    ));
}

export async function deleteSnapshots(
  context: CommandContext,
  names: string[],
  options: ConnectedOptions & { readonly yes?: true | undefined },
): Promise<void> {
  requireConsent(context, options, `Permanently delete ${names.join(", ")}?`);
  const deleted: { id: string }[] = [];
  await withCluster(context, options, async (client) => {
    for (const name of names) deleted.push(await deleteSnapshot(client, name));
  }).finally(() =>
    printResult(context, options, deleted, (all) => all.map(({ id }) => `snapshot ${id} deleted\n`).join(""))
  );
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
    if (keep !== undefined && !options.yes) {
      const surplus = (await listSnapshots(client)).filter(({ kind }) => kind === "scheduled").slice(0, -keep);
      const question = `Permanently delete ${counted(surplus.length, "snapshot")}?`;
      if (surplus.length > 0) requireConsent(context, options, question, recoveryCopyLines(surplus, []));
    }
    if (changes.size > 0) await alterConfigs(client, { type: ResourceType.broker, name: "" }, changes, false);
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

/** Tells somebody who erases records where copies remain, if that user may describe the cluster. */
export async function warnOfRemainingCopies(
  { terminal }: CommandContext,
  client: ClusterClient,
  topics: readonly string[],
) {
  const all = await listSnapshots(client).catch(() => []);
  const ids = all.filter((one) => one.topics.some((name) => topics.includes(name))).map(({ id }) => id);
  if (ids.length > 0) terminal.err(`These snapshots may still have the records: ${ids.join(" ")}\n`);
  const backup = await backupStatus(client).catch(() => null);
  if (topics.length === 0 || !backup?.url || backup.erasureMs < 0) return;
  const { url, intervalMs, erasureMs, neededUrls, formerUrls, pins } = backup;
  const condition = intervalMs === 0 ? ", if you run kaas backup run now" : "";
  terminal.err(
    `The last backup copy will be deleted from ${url} by ` +
      `${timeText(Date.now() + intervalMs + erasureMs)}${condition}.` +
      (url.startsWith("s3:") ? " A bucket with versioning keeps it until its own rules expire it.\n" : "\n"),
  );
  const others = [...new Set([...neededUrls, ...formerUrls, ...pins])];
  if (others.length > 0) terminal.err(`Until you delete them, these may keep a copy: ${others.join(" ")}\n`);
}

function contentOf({ isOfCluster, topics }: ListedSnapshot): string {
  if (isOfCluster) return `the cluster with ${counted(topics.length, "topic")}`;
  return topics.length > 0 && topics.length <= 3 ? topics.join(", ") : counted(topics.length, "topic");
}
