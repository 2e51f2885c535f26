/** What the handlers of kaas's own operations have in common. */

import { ErrorCode, type Refusal, refuse } from "../../../base/errors.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import type { Progress } from "../../../operations/declaration.ts";
import type { OperationName, Order, Output } from "../../../operations/table.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";

/** One run of an operation. Its caller has the rights that the table names. */
export interface Call {
  readonly access: Access;
  readonly context: RequestContext;
  readonly progress: Progress;
  /** A change that takes time calls this again where it commits, under the change lock. @throws {KafkaError} */
  requireConditions(): void;
}

/** A handler refuses with `KafkaError`, `CommandFailure` or `DiskError`. */
export type Handlers<Names extends OperationName = OperationName> = {
  readonly [Name in Names]: (order: Order<Name>, call: Call) => Output<Name> | Promise<Output<Name>>;
};

export const EARLIER_TOOL: Refusal = refuse(
  ErrorCode.INVALID_REQUEST,
  "this kaas command is of an earlier release; use the kaas command of the brokers' release",
);

/** ApiVersions lists kaas's own API only to kaas's own tools. */
export function isKaasTool({ clientId }: RequestContext): boolean {
  return clientId === "kaas-admin" || clientId === "kaas-console";
}
