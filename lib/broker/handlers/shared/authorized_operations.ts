/** Authorized operations, as the bit sets in Metadata and describe responses (KIP-430). */

import { supportedOperations } from "../../../security/authorization/acl.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";

/** The field's value if it was not requested. */
export const AUTHORIZED_OPERATIONS_OMITTED = -2147483648;

/** Returns what the caller may do with a resource; nothing unless it may describe it. */
export function authorizedOperations(access: Access, type: "topic" | "group" | "cluster", name?: string): number {
  return access.sees(type, name) ? access.operations(type, name) & supportedOperations[type] : 0;
}
