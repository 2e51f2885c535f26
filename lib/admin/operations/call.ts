/** Calls the operations of `lib/operations/table.ts`. Everything throws `BrokerRefusal` or `CommandFailure`. */

import { Buffer } from "node:buffer";
import { CommandFailure } from "../../base/command_errors.ts";
import { assert, ErrorCode } from "../../base/errors.ts";
import { version } from "../../base/version.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { UnsupportedApi } from "../../network/client/connection.ts";
import type { Condition, Declaration, Progress } from "../../operations/declaration.ts";
import type { Input, OperationName, Output } from "../../operations/table.ts";
import { earlierHealthRequest, operationRequest, operationResponse } from "../../protocol/messages/operation.ts";

export interface CallOptions {
  /** What the operation is about, for error messages. */
  readonly subject: string;
  /** Default: the controller for a job, and otherwise any broker. */
  readonly to?: number | "controller";
  readonly conditions?: readonly Condition[];
  readonly progress?: Progress | undefined;
}

/** A broker is kaas, but does not understand this command. */
export class OtherRelease extends CommandFailure {
  constructor(broker: string, release: string) {
    super(`${broker} runs ${release}, and this is kaas ${version}; use the kaas command of the brokers' release`);
  }
}

/** Resolves to false for Apache Kafka. @param nodeId by default, the first @throws {OtherRelease} */
export async function isKaas(client: ClusterClient, nodeId?: number): Promise<boolean> {
  nodeId ??= (await client.nodeIds())[0];
  if (await client.serves(nodeId, operationRequest)) return true;
  if (await client.serves(nodeId, earlierHealthRequest)) {
    throw new OtherRelease(`broker ${nodeId}`, "an earlier release");
  }
  return false;
}

/** Runs an operation to its end. Its request is safe to repeat: any broker answers it with the first outcome. */
export async function call<Name extends OperationName>(
  client: ClusterClient,
  name: Name,
  input: Input<Name>,
  { subject, to, conditions, progress }: CallOptions,
): Promise<Output<Name>> {
  // Most commands call no operation, and start sooner without the table.
  const operation = (await import("../../operations/table.ts")).operations[name] as unknown as Declaration;
  const destroyed = operation.destroys?.(input);
  assert(!destroyed || !client.hasPromisedNoLoss, `a plan that has not asked would destroy something with ${name}`);
  const request = { name, id: crypto.randomUUID(), body: Buffer.from(JSON.stringify({ input, conditions })) };
  const isJob = destroyed || operation.isLong || operation.changes?.(input);
  const send = () =>
    typeof to === "number"
      ? client.node(to, operationRequest, operationResponse, request)
      : client[to ?? (isJob ? "controller" : "any")](operationRequest, operationResponse, request);
  const unanswered = client.connectionFailures;
  for (;;) {
    const { errorCode, errorMessage, release, result, ...state } = await send().catch(async (error) => {
      if (!(error instanceof UnsupportedApi)) throw error;
      for (const nodeId of typeof to === "number" ? [to] : await client.nodeIds()) await isKaas(client, nodeId);
      throw new UnsupportedApi(`${subject}: the broker is not kaas, and does not support ${name}`);
    });
    if (errorCode === ErrorCode.NONE && result === null) {
      progress?.(state.progress);
      continue;
    }
    // The outcome ends any doubt about the answers that were lost on the way, unless it is itself unknown.
    client.connectionFailures = unanswered + Number(errorCode === ErrorCode.REQUEST_TIMED_OUT);
    const output = result && operation.output.safeParse(JSON.parse(Buffer.from(result).toString()));
    if (output?.success) return output.data as Output<Name>;
    const isUnintelligible = errorCode === ErrorCode.NONE || errorCode === ErrorCode.UNSUPPORTED_VERSION;
    if (isUnintelligible && release !== version) throw new OtherRelease("the broker", `kaas ${release}`);
    throw output ? output.error : new BrokerRefusal(subject, errorCode, errorMessage);
  }
}
