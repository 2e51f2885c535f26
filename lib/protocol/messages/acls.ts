/**
 * DescribeAcls, CreateAcls and DeleteAcls (KIP-140), which share most of their fields.
 *
 * v1 pattern types (KIP-290); v2 flexible; v3 the resource type for users (KIP-373).
 */

import { array, int16, int32, int8, message, string, struct } from "../schema.ts";

const versions = { versions: "0-3", flexible: "2+" } as const;
/** Literal by default. */
const patternType = int8().since(1).default(3);
const outcome = { errorCode: int16(), errorMessage: string().nullable() };
const resource = { resourceType: int8(), resourceName: string() };
const entry = { principal: string(), host: string(), operation: int8(), permissionType: int8() };
const filter = {
  resourceTypeFilter: int8(),
  resourceNameFilter: string().nullable(),
  patternTypeFilter: patternType,
  principalFilter: string().nullable(),
  hostFilter: string().nullable(),
  operation: int8(),
  permissionType: int8(),
};

export const describeAclsRequest = message(
  { name: "DescribeAclsRequest", apiKey: 29, type: "request", ...versions },
  filter,
);

export const describeAclsResponse = message(
  { name: "DescribeAclsResponse", apiKey: 29, type: "response", ...versions },
  {
    throttleTimeMs: int32(),
    ...outcome,
    resources: array(struct({ ...resource, patternType, acls: array(struct(entry)) })),
  },
);

export const createAclsRequest = message(
  { name: "CreateAclsRequest", apiKey: 30, type: "request", ...versions },
  { creations: array(struct({ ...resource, resourcePatternType: patternType, ...entry })) },
);

export const createAclsResponse = message(
  { name: "CreateAclsResponse", apiKey: 30, type: "response", ...versions },
  { throttleTimeMs: int32(), results: array(struct(outcome)) },
);

export const deleteAclsRequest = message(
  { name: "DeleteAclsRequest", apiKey: 31, type: "request", ...versions },
  { filters: array(struct(filter)) },
);

export const deleteAclsResponse = message(
  { name: "DeleteAclsResponse", apiKey: 31, type: "response", ...versions },
  {
    throttleTimeMs: int32(),
    filterResults: array(
      struct({ ...outcome, matchingAcls: array(struct({ ...outcome, ...resource, patternType, ...entry })) }),
    ),
  },
);
