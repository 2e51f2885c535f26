/** Implements `kaas quotas`. */

import { planQuotas, quotaHolderOf, type TypedHolder } from "../../../lib/admin/operations/changes/settings.ts";
import { describeQuotas, quotaLines } from "../../../lib/admin/operations/configs.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, withCluster } from "../cluster_options.ts";
import { perform, printOutcome } from "../perform.ts";
import { changesOf } from "./configs_actions.ts";

interface QuotaOptions extends ConnectedOptions {
  readonly user?: string;
  readonly clientId?: string;
  readonly ip?: string;
  readonly set?: string[];
  readonly delete?: string[];
}

export async function list(context: CommandContext, options: QuotaOptions): Promise<void> {
  const result = await withCluster(
    context,
    options,
    (client) => describeQuotas(client, quotaHolderOf(holderOf(options))),
  );
  printOutcome(context, options, { result, lines: quotaLines(result) });
}

export function alter(context: CommandContext, options: QuotaOptions): Promise<void> {
  const { user, clientId, ip } = options;
  if ((user ?? clientId ?? ip) === undefined || (options.set ?? options.delete) === undefined) {
    throw new UsageError(["name a client and a change, such as --user alice --set producer_byte_rate=10MB"]);
  }
  return perform(context, options, planQuotas, { holder: holderOf(options), changes: changesOf(options) });
}

function holderOf({ user, clientId, ip }: QuotaOptions): TypedHolder {
  return { user, "client-id": clientId, ip };
}
