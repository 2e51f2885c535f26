/** Tells somebody who erases records where copies remain. */

import { timeText } from "../../../base/text_table.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { backupStatus } from "../backup.ts";
import { listSnapshots } from "../snapshots.ts";

/** Returns warnings; none for a user who may not describe the cluster. */
export async function remainingCopies(client: ClusterClient, topics: readonly string[]): Promise<string[]> {
  if (topics.length === 0) return [];
  const erased = new Set(topics);
  const all = await listSnapshots(client).catch(() => []);
  const ids = all.filter((one) => one.topics.some((name) => erased.has(name))).map(({ id }) => id);
  const warnings = ids.length > 0 ? [`These snapshots may still have the records: ${ids.join(" ")}`] : [];
  const backup = await backupStatus(client).catch(() => null);
  if (!backup?.url || backup.erasureMs < 0) return warnings;
  const { url, intervalMs, erasureMs, neededUrls, formerUrls, pins } = backup;
  const condition = intervalMs === 0 ? ", if you run kaas backup run now" : "";
  warnings.push(
    `The last backup copy will be deleted from ${url} by ${
      timeText(Date.now() + intervalMs + erasureMs)
    }${condition}.` +
      (url.startsWith("s3:") ? " A bucket with versioning keeps it until its own rules expire it." : ""),
  );
  const others = [...new Set([...neededUrls, ...formerUrls, ...pins])];
  if (others.length > 0) warnings.push(`Until you delete them, these may keep a copy: ${others.join(" ")}`);
  return warnings;
}
