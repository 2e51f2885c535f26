/** Runs long work on a broker; see `lib/broker/backup/snapshots/jobs.ts`. */

import { ErrorCode } from "../../base/errors.ts";
import { BrokerRefusal, type Permission } from "../../network/client/broker_refusal.ts";
import { ClusterClient } from "../../network/client/cluster_client.ts";
import { describeJobRequest, describeJobResponse } from "../../protocol/messages/snapshots.ts";
import type { Message } from "../../protocol/schema.ts";

interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export interface JobOptions {
  /** What the job is about, for error messages. */
  readonly subject: string;
  onProgress?(text: string): void;
}

/** Returns a response without an error. @throws {BrokerRefusal} */
export function requireSuccess<Reply extends Outcome>(subject: string, reply: Reply, needs?: Permission): Reply {
  if (reply.errorCode !== ErrorCode.NONE) throw new BrokerRefusal(subject, reply.errorCode, reply.errorMessage, needs);
  return reply;
}

/** Starts a job on the controller, and resolves to its result. @throws {BrokerRefusal} @throws {CommandFailure} */
export async function runJob<Input extends { readonly jobId: string }>(
  client: ClusterClient,
  request: Message<unknown, Input>,
  response: Message<Outcome, unknown>,
  params: Omit<Input, "jobId">,
  { subject, onProgress }: JobOptions,
): Promise<unknown> {
  const controllerId = await client.liveController();
  const jobId = crypto.randomUUID();
  requireSuccess(subject, await client.node(controllerId, request, response, { ...params, jobId } as unknown as Input));
  for (;;) {
    const { progress, result } = requireSuccess(
      subject,
      await client.node(controllerId, describeJobRequest, describeJobResponse, { jobId }),
    );
    if (result !== null) return JSON.parse(new TextDecoder().decode(result));
    onProgress?.(progress);
  }
}
