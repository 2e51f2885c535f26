/** The errors that the ACL APIs share. */

import { ErrorCode, refuse } from "../../../base/errors.ts";

/** Clients such as MirrorMaker 2 stop asking only after this code. */
export const NO_AUTHORIZER = refuse(
  ErrorCode.SECURITY_DISABLED,
  "no authorizer is configured: set authorizer.class.name",
);

export const INVALID_CODE = refuse(
  ErrorCode.INVALID_REQUEST,
  "the resource type, pattern type, operation or permission is not valid here",
);

/** Kafka's limit of changes in one request. */
export const MAX_CHANGES = 10_000;
export const TOO_MANY = refuse(ErrorCode.POLICY_VIOLATION, `a request may have at most ${MAX_CHANGES} entries`);
