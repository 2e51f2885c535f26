/** Authorized operations, as the bit sets in Metadata and describe responses (KIP-430). */

import { operationBits } from "../../../security/authorization/acl.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";

/** The field's value if it was not requested. */
export const AUTHORIZED_OPERATIONS_OMITTED = -2147483648;

const COMMON = operationBits("Describe", "DescribeConfigs", "AlterConfigs");
const supported = {
  topic: COMMON | operationBits("Read", "Write", "Create", "Delete", "Alter"),
  group: COMMON | operationBits("Read", "Delete"),
  cluster: COMMON | operationBits("Create", "Alter", "ClusterAction", "IdempotentWrite"),
};

/** Returns what the caller may do with a resource; nothing unless it may describe it. */
export function authorizedOperations(access: Access, type: keyof typeof supported, name?: string): number {
  return access.sees(type, name) ? access.operations(type, name) & supported[type] : 0;
}
