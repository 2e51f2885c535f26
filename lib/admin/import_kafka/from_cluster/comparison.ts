/**
 * The one comparison of source and target. The dry run, the cut-over and the last check all use it, and differ only in
 * what they make of its findings; see `findings.ts`. It changes neither side, and does not know what the user accepts.
 */

import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { type AccessComparison, compareAccess } from "./access.ts";
import { activeWriters, type Watch } from "./activity.ts";
import type { Finding } from "./findings.ts";
import { compareGroups } from "./groups.ts";
import type { Plan, PlanOptions } from "./plan.ts";
import { compareRecords } from "./records.ts";
import { compareSchemas, type SchemaComparison } from "./schemas.ts";
import { compareSettings } from "./settings.ts";
import { readTarget } from "./target.ts";
import { unselectedTopics } from "./unselected_topics.ts";

export interface Comparison {
  readonly access: AccessComparison;
  readonly schemas: SchemaComparison;
  readonly findings: readonly Finding[];
}

/**
 * @param client of the running kaas; null if no broker runs
 * @throws {KafkaError} @throws {CommandFailure} @throws {DiskError} @throws {DamagedFileError}
 */
export async function compare(
  options: PlanOptions,
  { plan, watch, client }: { readonly plan: Plan; readonly watch: Watch; readonly client: ClusterClient | null },
): Promise<Comparison> {
  const sides = { options, plan, watch, target: await readTarget(options, client) };
  const [access, schemas, ...others] = await Promise.all([
    compareAccess(sides),
    compareSchemas(sides),
    activeWriters(options.source.client, watch, plan.published),
    compareRecords(sides),
    compareGroups(sides),
    compareSettings(sides),
    unselectedTopics(options, plan, watch.after.groups),
  ]);
  return { access, schemas, findings: [plan.findings, ...others, schemas.findings, access.findings].flat() };
}
