/** Transactions and committed offsets at a single broker, which may still be loading its coordinators. */

import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import type { WireClient } from "../brokers/wire_broker.ts";
import { until } from "../processes/broker_process.ts";
import { LooseClient } from "./loose_client.ts";
import { TransactionalClient } from "./transactional_client.ts";

/** Repeats a request while the broker is still loading a coordinator or ending a transaction. */
export function succeeds(request: () => Promise<number>): Promise<void> {
  return until(async () => await request() === ErrorCode.NONE, `${request}`);
}

/** Returns an initialized producer, whose transactions may stay open for ten minutes. */
export async function transactionalAt(wire: WireClient, transactionalId: string): Promise<TransactionalClient> {
  const servers = { clock: systemClock, at: () => wire.client, topicIdOf: () => ZERO_UUID };
  const producer = new TransactionalClient(servers, transactionalId, 2);
  await succeeds(() => producer.init({ timeoutMs: 600_000 }));
  return producer;
}

/** Commits an offset of partition 0, with the metadata `m`. */
export function commitOffset(wire: WireClient, groupId: string, name: string, committedOffset: number): Promise<void> {
  const topics = [{ name, partitions: [{ committedOffset, committedMetadata: "m" }] }];
  const request = { groupId, generationIdOrMemberEpoch: -1, topics };
  const client = new LooseClient(wire.client);
  return succeeds(async () => (await client.call("OffsetCommit", request, 8)).topics[0].partitions[0].errorCode);
}
