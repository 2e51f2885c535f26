/** Implements `kaas clients`. */

import { listClients, type ListedClient } from "../../lib/admin/operations/clients.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { sizeText, table } from "../../lib/base/text_table.ts";
import { type ConnectedOptions, printResult, withCluster } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";

const SHOWN_TOPICS = 3;

export async function showClients(
  context: CommandContext,
  options: ConnectedOptions & { readonly topic?: string },
): Promise<void> {
  const { clients, missing } = await withCluster(context, options, (one) => listClients(one, options.topic ?? null));
  printResult(context, options, clients, clientsText);
  if (missing.length === 0) return;
  throw new CommandFailure(
    `the clients of broker ${missing.join(", ")} are missing: it does not respond, or cannot list them`,
  );
}

function clientsText(clients: readonly ListedClient[]): string {
  return table(
    ["USER", "CLIENT", "ADDRESS", "LIBRARY", "#IN/S", "#OUT/S", "#THROTTLED", "TOPICS"],
    clients.map((one) => [
      one.user || null,
      one.clientId || null,
      one.address || null,
      one.library || null,
      sizeText(one.bytesInPerSecond),
      sizeText(one.bytesOutPerSecond),
      one.throttleMs > 0 ? `${one.throttleMs} ms` : null,
      topicsText(one.topics),
    ]),
  );
}

function topicsText(topics: readonly string[]): string | null {
  const more = topics.length - SHOWN_TOPICS;
  return topics.slice(0, SHOWN_TOPICS).join(",") + (more > 0 ? ` and ${more} more` : "") || null;
}
