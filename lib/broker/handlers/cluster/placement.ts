/** DrainBroker and Rebalance: APIs of kaas. An order is durable when it is answered. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { ErrorCode } from "../../../base/errors.ts";
import {
  drainBrokerRequest,
  drainBrokerResponse,
  rebalanceRequest,
  rebalanceResponse,
} from "../../../protocol/messages/operations.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

export function drainBrokerHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof drainBrokerRequest>, InputOf<typeof drainBrokerResponse>> {
  return {
    request: drainBrokerRequest,
    response: drainBrokerResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    handle: ({ nodeId, action: wanted, partitionTimeoutMs: ms }, _context, access) =>
      answered(async () => {
        const action = oneOf(["start", "cancel", "status"], wanted);
        const state = await broker.placement.drain({ nodeId, action, partitionTimeoutMs: ms > 0 ? ms : undefined });
        if (action !== "status") {
          access.changed(action === "start" ? "drain requested" : "drain cancelled", { broker: nodeId });
        }
        return state;
      }),
  };
}

export function rebalanceHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof rebalanceRequest>, InputOf<typeof rebalanceResponse>> {
  return {
    request: rebalanceRequest,
    response: rebalanceResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    handle: ({ by, release, dryRun }, _context, access) =>
      answered(async () => {
        const plan = await broker.placement.rebalance({
          by: by === null ? undefined : oneOf(["count", "load"], by),
          release,
          dryRun,
        });
        if (!dryRun) access.changed("rebalance requested", { by: plan.by, release });
        return plan;
      }),
  };
}

function oneOf<const Word extends string>(words: readonly Word[], text: string): Word {
  const word = words.find((one) => one === text);
  if (word === undefined) throw new CommandFailure(`expected one of ${words.join(", ")}`);
  return word;
}

async function answered(run: () => Promise<unknown>) {
  try {
    return { result: new TextEncoder().encode(JSON.stringify(await run())) };
  } catch (error) {
    if (!(error instanceof CommandFailure || error instanceof DiskError)) throw error;
    const errorCode = error instanceof DiskError ? ErrorCode.KAFKA_STORAGE_ERROR : ErrorCode.INVALID_REQUEST;
    return { errorCode, errorMessage: error.message, result: new Uint8Array() };
  }
}
