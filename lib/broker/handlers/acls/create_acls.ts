/** CreateAcls (0–3): adds the valid ACLs of a request together. Responds once they are durable and in force here. */

import { limitReached } from "../../../base/client.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { createAclsRequest, createAclsResponse } from "../../../protocol/messages/acls.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { type Acl, aclProblem, aclText } from "../../../security/authorization/acl.ts";
import { aclFromWire } from "../../../security/authorization/acl_wire.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { INVALID_CODE, MAX_CHANGES, NO_AUTHORIZER, TOO_MANY } from "./refusals.ts";

type Request = ValueOf<typeof createAclsRequest>;
type Response = InputOf<typeof createAclsResponse>;

export function createAclsHandler({ aclStore }: Pick<Broker, "aclStore">): CheckingHandler<Request, Response> {
  return {
    request: createAclsRequest,
    response: createAclsResponse,
    denied: ({ creations }, errorCode) => responseOf(creations.map(() => ({ errorCode }))),
    async handle({ creations }, _, access) {
      if (aclStore === null) return responseOf(creations.map(() => NO_AUTHORIZER));
      if (creations.length > MAX_CHANGES) {
        limitReached("the bound on ACLs in a request");
        return responseOf(creations.map(() => TOO_MANY));
      }
      const outcomes = creations.map(validated);
      const valid = outcomes.flatMap((outcome) => isRefusal(outcome) ? [] : outcome);
      const failure = valid.length === 0 ? null : await aclStore.alter((present) => [...present, ...valid]);
      for (const acl of failure === null ? valid : []) access.changed("ACL created", { acl: aclText(acl) });
      return responseOf(outcomes.map((outcome) => isRefusal(outcome) ? outcome : failure ?? {}));
    },
  };
}

function validated(creation: Request["creations"][number]): Acl | Refusal {
  const acl = aclFromWire({ ...creation, patternType: creation.resourcePatternType });
  if (acl === null) return INVALID_CODE;
  const problem = aclProblem(acl);
  return problem === null ? acl : refuse(ErrorCode.INVALID_REQUEST, problem);
}

function responseOf(outcomes: readonly Partial<Refusal>[]): Response {
  const results = outcomes.map(({ errorCode = ErrorCode.NONE, message = null }) => ({
    errorCode,
    errorMessage: message,
  }));
  return { throttleTimeMs: 0, results };
}
