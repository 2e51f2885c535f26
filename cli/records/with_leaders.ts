/** Connects `kaas produce` and `kaas consume` to the record client of lib/. */

import { Leaders } from "../../lib/client/leaders.ts";
import { systemClock } from "../../lib/clock.ts";
import { KafkaError } from "../../lib/errors.ts";
import { type ConnectedOptions, withCluster } from "../admin/connected.ts";
import type { ClusterClient } from "../client/cluster_client.ts";
import type { CommandContext } from "../command_context.ts";
import { CommandFailure } from "../exit.ts";

/** Runs `run` with the cluster that the options name. @throws {CommandFailure} */
export async function withLeaders<T>(
  context: CommandContext,
  options: ConnectedOptions,
  run: (leaders: Leaders, client: ClusterClient) => Promise<T>,
): Promise<T> {
  try {
    return await withCluster(context, options, (client) => run(new Leaders(client, systemClock), client));
  } catch (error) {
    throw error instanceof KafkaError ? new CommandFailure(error.message) : error;
  }
}
