/** Implements `kaas topics deleted`, `undelete`, `clone` and `restore`. */

import { type Copy, planCopy, planUndeletion } from "../../../lib/admin/operations/changes/recovery.ts";
import { deletedTopicLines, listDeletedTopics } from "../../../lib/admin/operations/snapshots.ts";
import { bringSchemas } from "../../../lib/admin/schemas/copy_registry.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import type { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import type { CommandContext } from "../../command_context.ts";
import { parsePastTime } from "../../records/position.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { linesText, perform } from "../perform.ts";
import { settingsOf } from "./configs_actions.ts";

interface RecoveryOptions extends ConnectedOptions {
  readonly config?: string[];
}

interface CopyOptions extends RecoveryOptions {
  readonly toDatetime?: string;
  readonly snapshot?: string;
  readonly groups?: string[];
  readonly from?: string;
  readonly backup?: string;
  readonly acceptDataLoss?: true;
}

const planWithSchemas = (client: ClusterClient, params: Copy) => planCopy(client, params, bringSchemas);

export async function deleted(context: CommandContext, options: ConnectedOptions): Promise<void> {
  const all = await withCluster(context, options, listDeletedTopics);
  printResult(context, options, all, () => linesText(deletedTopicLines(all)));
}

export function undelete(
  context: CommandContext,
  topic: string,
  options: RecoveryOptions & { readonly id?: string; readonly as?: string; readonly replace?: true },
): Promise<void> {
  const { id: topicId, as: newName = topic, replace: replaces } = options;
  return perform(context, options, planUndeletion, {
    topic,
    topicId,
    newName,
    replaces,
    settings: settingsOf(options),
  });
}

export function clone(context: CommandContext, topic: string, newName: string, options: CopyOptions): Promise<void> {
  return perform(context, options, planWithSchemas, { kind: "clone", topic, newName, ...sourceOf(context, options) });
}

export function restore(
  context: CommandContext,
  topic: string,
  options: CopyOptions & { readonly execute?: true },
): Promise<void> {
  const source = sourceOf(context, options);
  if ((options.from ?? options.toDatetime ?? options.snapshot) === undefined) {
    throw new UsageError(["expected --to-datetime TIME, --snapshot SNAPSHOT or --from backup"]);
  }
  const params = { kind: "restore", topic, newName: topic, isDryRun: !options.execute, ...source } as const;
  // Without --execute, the command has shown what would go.
  return perform(context, { ...options, yes: true }, planWithSchemas, params);
}

function sourceOf({ terminal }: CommandContext, options: CopyOptions): Pick<Copy, "from" | "timeMs" | "settings"> {
  const { from, backup = null, acceptDataLoss: acceptsLosses, snapshot = null, groups, toDatetime } = options;
  if (from === undefined && backup !== null) throw new UsageError(["expected --from backup with --backup"]);
  return {
    from: from === undefined
      ? { snapshot, groups, acceptsLosses }
      : { url: from === "backup" ? null : from, backup, groups, acceptsLosses },
    timeMs: toDatetime === undefined ? undefined : parsePastTime(terminal, "--to-datetime", toDatetime, Date.now()),
    settings: settingsOf(options),
  };
}
