/** Helpers for kaas's own APIs, which are not part of Kafka's protocol. */

import { isRefusal } from "../../../base/errors.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import { describeJobRequest, describeJobResponse } from "../../../protocol/messages/snapshots.ts";
import type { InputOf, Message, ValueOf } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { ActiveGroupsError } from "../../backup/snapshots/active_groups.ts";
import { Jobs, type Progress } from "../../backup/snapshots/jobs.ts";
import type { CheckingHandler } from "./guard.ts";
import { activeGroupsFor, errorFor } from "./hidden_names.ts";

/** ApiVersions lists kaas's own APIs only to kaas's own tools. */
export function isKaasTool({ clientId }: RequestContext): boolean {
  return clientId === "kaas-admin" || clientId === "kaas-console";
}

interface Outcome {
  readonly errorCode?: number;
  readonly errorMessage?: string | null;
}

/** Returns the handler of an API whose request starts a job. DescribeJob gives the result of `run`. */
export function jobHandler<Request extends { readonly jobId: string }>(
  broker: { readonly jobs: Jobs },
  request: Message<Request, unknown>,
  response: Message<unknown, Outcome>,
  run: (params: Request, access: Access, progress: Progress) => Promise<unknown>,
): CheckingHandler<Request, Outcome> {
  return {
    request,
    response,
    isListedFor: isKaasTool,
    handle(params, { principal }, access) {
      const job = (progress: Progress) =>
        run(params, access, progress).catch((error) => {
          throw error instanceof ActiveGroupsError
            ? new ActiveGroupsError(activeGroupsFor(access, error.groups))
            : error;
        });
      const refusal = broker.jobs.start(principal.name, params.jobId, job);
      return refusal === null ? {} : errorFor(access, refusal);
    },
  };
}

export function describeJobHandler(
  broker: { readonly jobs: Jobs },
): CheckingHandler<ValueOf<typeof describeJobRequest>, InputOf<typeof describeJobResponse>> {
  return {
    request: describeJobRequest,
    response: describeJobResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    async handle({ jobId }, { principal }, access) {
      const { progress, outcome } = await broker.jobs.describe(principal.name, jobId);
      if (outcome === null || !isRefusal(outcome)) return { progress, result: outcome };
      return { ...errorFor(access, outcome), progress, result: null };
    },
  };
}
