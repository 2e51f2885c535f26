/**
 * WriteTxnMarkers (0–2): ends transactions in this broker's partitions and group shards. Sent by coordinators on other
 * brokers, and by administrators to abort a hanging transaction.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../../protocol/messages/write_txn_markers.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { type MarkerContext, writeLocalMarker } from "../../shards/transaction_markers.ts";
import type { AccessRule, CheckingHandler } from "../shared/guard.ts";

type Request = ValueOf<typeof writeTxnMarkersRequest>;
type Response = InputOf<typeof writeTxnMarkersResponse>;

/** Only brokers may send commit markers: from a tool, one would publish part of a producer's transaction. */
export const onlyBrokersCommit: AccessRule<Request> = (access, { markers }) =>
  access.mayActAsBroker || !markers.some((marker) => marker.transactionResult)
    ? ErrorCode.NONE
    : access.denyInternalCall();

export function writeTxnMarkersHandler(broker: MarkerContext): CheckingHandler<Request, Response> {
  return {
    request: writeTxnMarkersRequest,
    response: writeTxnMarkersResponse,
    denied: ({ markers }, errorCode) => ({
      markers: markers.map(({ producerId, topics }) => ({
        producerId,
        topics: topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
        })),
      })),
    }),
    async handle({ markers, decidedMs }) {
      const items = new YieldingItems();
      return { markers: await items.map(markers, (marker) => write(broker, marker, decidedMs, items)) };
    },
  };
}

async function write(
  broker: MarkerContext,
  asked: Request["markers"][number],
  decidedMs: number,
  items: YieldingItems,
): Promise<Response["markers"][number]> {
  const { producerId, producerEpoch, transactionResult, coordinatorEpoch } = asked;
  // kaas assigns only safe, non-negative integers as producer ids.
  const marker = typeof producerId === "bigint" || producerId < 0 ? null : {
    result: transactionResult ? "commit" as const : "abort" as const,
    producerId,
    producerEpoch,
    coordinatorEpoch,
    bumpsEpoch: asked.transactionVersion >= 2,
    decidedMs: decidedMs > 0 ? decidedMs : undefined,
  };
  const topics = await items.map(asked.topics, async ({ name, partitionIndexes }) => ({
    name,
    partitions: await items.map(partitionIndexes, async (partitionIndex) => ({
      partitionIndex,
      errorCode: marker === null
        ? ErrorCode.INVALID_PRODUCER_ID_MAPPING
        : await writeLocalMarker(broker, { topic: name, partition: partitionIndex }, marker),
    })),
  }));
  return { producerId, topics };
}
