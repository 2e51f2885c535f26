/** Implements `kaas erase`. */

import { type Erasure, planErasure } from "../../../lib/admin/operations/changes/erase_records.ts";
import type { Planner } from "../../../lib/admin/operations/changes/plan.ts";
import { matchingOffsets } from "../../../lib/admin/records/matching_offsets.ts";
import { RegistryClient } from "../../../lib/admin/schemas/client.ts";
import { RecordDecoder } from "../../../lib/admin/schemas/record_decoder.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import type { CommandContext } from "../../command_context.ts";
import { withProgress } from "../../progress_bar.ts";
import { parseFilter } from "../../records/filter_flag.ts";
import { type ConnectedOptions, withCluster } from "../cluster_options.ts";
import { outcomeOf, printOutcome } from "../perform.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

export interface EraseOptions extends ConnectedOptions {
  readonly filter?: string | undefined;
  readonly offset?: readonly number[] | undefined;
  readonly yes?: true | undefined;
}

export async function erase(context: CommandContext, names: readonly string[], options: EraseOptions): Promise<void> {
  const { filter: expression, offset: offsets } = options;
  if (expression === undefined && offsets === undefined) {
    throw new UsageError(["expected --filter EXPRESSION or --offset N"]);
  }
  const filter = expression === undefined ? undefined : parseFilter(expression, context.terminal);
  await withCluster(context, options, async (client) => {
    const keys = await topicsAndPartitions(client, names, "TOPIC");
    if (offsets !== undefined && keys.length > 1) {
      throw new UsageError([`--offset: each partition has its own offsets; name one, as in ${keys[0].topic}:0`]);
    }
    const decoder = new RecordDecoder(RegistryClient.of(client), systemClock);
    const planner: Planner<Erasure> = (params) =>
      withProgress(
        context.terminal,
        (onProgress) =>
          planErasure(
            client,
            params,
            filter && ((open) => matchingOffsets(client, open, { filter, decoder, onProgress })),
          ),
      );
    const targets = keys.map((key) => ({ ...key, offsets }));
    printOutcome(context, options, await outcomeOf(context, options, client, planner, { targets }));
  });
}
