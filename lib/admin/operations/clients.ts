/** Lists the clients of all brokers and workers, for `kaas clients` and the console. */

import { brokerIdOf } from "../../cluster/membership/worker_ids.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import type { Output } from "../../operations/table.ts";
import { call } from "./call.ts";
import { existingTopics } from "./partitions.ts";
import { nullIfUnreachable } from "./status.ts";

/** A client's traffic on all brokers together. */
export type ListedClient = Output<"DescribeClients">[number];

export interface ClientList {
  /** The busiest first. */
  readonly clients: readonly ListedClient[];
  /** The brokers whose part is missing, because they do not respond or are too old. */
  readonly missing: readonly number[];
}

/** @throws {BrokerRefusal | CommandFailure} */
export async function listClients(client: ClusterClient, topic: string | null): Promise<ClientList> {
  if (topic !== null) await existingTopics(client, [topic]);
  const nodeIds = await client.nodeIds();
  const answers = await Promise.all(
    nodeIds.map((nodeId) =>
      nullIfUnreachable(call(client, "DescribeClients", { topic }, { subject: "clients", to: nodeId }))
    ),
  );
  const parts = Map.groupBy(
    answers.flatMap((one) => one ?? []),
    ({ user, clientId, address, library }) => JSON.stringify([user, clientId, address, library]),
  );
  const bytesOf = (one: ListedClient): number => one.bytesInPerSecond + one.bytesOutPerSecond;
  const busiest = (a: ListedClient, b: ListedClient): number => bytesOf(b) - bytesOf(a);
  const clients = Array.from(parts.values(), (all) => {
    const sum = (of: (one: ListedClient) => number): number => Math.round(all.reduce((sum, one) => sum + of(one), 0));
    return {
      ...all[0],
      connections: sum((one) => one.connections),
      bytesInPerSecond: sum((one) => one.bytesInPerSecond),
      bytesOutPerSecond: sum((one) => one.bytesOutPerSecond),
      throttleMs: Math.max(...all.map(({ throttleMs }) => throttleMs)),
      topics: [...new Set(all.sort(busiest).flatMap(({ topics }) => topics))],
    };
  });
  const missing = new Set(nodeIds.filter((_, at) => answers[at] === null).map(brokerIdOf));
  return { clients: clients.sort(busiest), missing: [...missing] };
}
