/** DescribeAcls (0–3): the ACLs that match a filter, by resource pattern. Version 0 sees only literal patterns. */

import { ErrorCode } from "../../../base/errors.ts";
import type { Handler } from "../../../network/server/handler.ts";
import { describeAclsRequest, describeAclsResponse } from "../../../protocol/messages/acls.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { matchesAclFilter } from "../../../security/authorization/acl.ts";
import { aclToWire, filterFromWire } from "../../../security/authorization/acl_wire.ts";
import type { Broker } from "../shared/served_broker.ts";
import { NO_AUTHORIZER } from "./refusals.ts";

type Request = ValueOf<typeof describeAclsRequest>;
type Response = InputOf<typeof describeAclsResponse>;

export function describeAclsHandler({ aclStore }: Pick<Broker, "aclStore">): Handler<Request, Response> {
  return {
    request: describeAclsRequest,
    response: describeAclsResponse,
    largeReplies: true,
    isRepeatable: true,
    handle(request) {
      if (aclStore === null) {
        const { errorCode, message: errorMessage } = NO_AUTHORIZER;
        return { throttleTimeMs: 0, errorCode, errorMessage, resources: [] };
      }
      const filter = filterFromWire(request);
      const found = aclStore.acls.filter((acl) => filter !== null && matchesAclFilter(filter, acl)).map(aclToWire);
      const patterns = Map.groupBy(found, (acl) => `${acl.resourceType} ${acl.patternType} ${acl.resourceName}`);
      const resources = Array.from(patterns.values(), (acls) => ({ ...acls[0], acls }));
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, errorMessage: null, resources };
    },
  };
}
