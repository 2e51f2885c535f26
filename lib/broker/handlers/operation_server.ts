/** Operation: carries each of kaas's own operations to its handler, as `lib/operations/table.ts` declares it. */

import { Buffer } from "node:buffer";
import * as z from "zod";
import { limitReached } from "../../base/client.ts";
import { ErrorCode, isRefusal, KafkaError } from "../../base/errors.ts";
import { version } from "../../base/version.ts";
import type { RequestContext } from "../../network/server/handler.ts";
import { condition, type Declaration, list, type Need, type Progress } from "../../operations/declaration.ts";
import { type OperationName, operations } from "../../operations/table.ts";
import type { operationRequest, operationResponse } from "../../protocol/messages/operation.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import type { Access } from "../../security/authorization/authorizer.ts";
import { MAX_ERASED_RECORDS } from "../../storage/side_files/erased_records.ts";
import { ActiveGroupsError } from "../backup/snapshots/active_groups.ts";
import { Jobs, type JobState, type Outcome, outcomeOfFailure } from "../operations/jobs.ts";
import { tryAccessChange } from "./acls/try_access_change.ts";
import { backupHandlers } from "./backup/backup.ts";
import { snapshotHandlers } from "./backup/snapshots.ts";
import { recoveryHandlers } from "./backup/topic_recovery.ts";
import { placementHandlers } from "./cluster/placement.ts";
import { trySettingsChange } from "./configs/try_settings_change.ts";
import { measurementHandlers } from "./metrics/measurements.ts";
import { erasureHandlers } from "./partitions/erase_records.ts";
import { callRegistry } from "./schemas/registry_calls.ts";
import { elementLimit } from "./shared/element_limit.ts";
import { activeGroupsFor, errorFor } from "./shared/hidden_names.ts";
import type { Handlers } from "./shared/own_apis.ts";
import type { Broker } from "./shared/served_broker.ts";

type Request = ValueOf<typeof operationRequest>;

const MAX_JOBS_PER_USER = 4;
/** Erasures wait for the rate of compaction, so more of them are pending at once, and must not keep other jobs out. */
const MAX_ERASURES_PER_USER = 32;
/** An element of a request is at most an object with a few fields. */
const VALUES_PER_ELEMENT = 4;
/** Enough for the offsets of the largest erasure. */
const MAX_BODY_BYTES = 32 << 20;

export class OperationServer {
  readonly #handlers: Handlers;
  readonly #jobs: Jobs;
  readonly #erasures: Jobs;
  readonly #elementLimit: (context: RequestContext) => number;
  readonly #bodies = new Map<Declaration, ReturnType<typeof bodySchema>>();

  constructor(private readonly broker: Broker) {
    this.#handlers = {
      ...measurementHandlers(broker),
      ...placementHandlers(broker),
      ...erasureHandlers(broker),
      ...snapshotHandlers(broker),
      ...recoveryHandlers(broker),
      ...backupHandlers(broker),
      TryAccessChange: tryAccessChange(broker),
      TrySettingsChange: trySettingsChange(broker),
      CallRegistry: callRegistry(broker),
    };
    this.#jobs = new Jobs(broker.clock, MAX_JOBS_PER_USER);
    this.#erasures = new Jobs(broker.clock, MAX_ERASURES_PER_USER);
    this.#elementLimit = elementLimit(broker);
  }

  async answer(request: Request, context: RequestContext): Promise<InputOf<typeof operationResponse>> {
    const access = this.broker.authorizer.accessOf(context, request.name.slice(0, 100));
    const { progress, outcome } = await this.#stateOf(request, context, access)
      .catch((error): JobState => ({ progress: "", outcome: outcomeOfFailure(error) }));
    const reply = { release: version, progress };
    if (outcome === null) return reply;
    return { ...reply, ...isRefusal(outcome) ? errorFor(access, outcome) : { result: Buffer.from(outcome.result) } };
  }

  async #stateOf(request: Request, context: RequestContext, access: Access): Promise<JobState> {
    const { confirmations } = this.broker;
    const owner = context.principal.name;
    const id = request.id + request.name;
    const operation = declarationOf(request.name);
    const jobs = operation.isErasure ? this.#erasures : this.#jobs;
    if (jobs.has(owner, id)) return await jobs.stateOf(owner, id);
    const { handler, input, conditions } = this.#parse(operation, request, context, access);
    const needs = operation.needs(input);
    for (const need of needs) requireNeed(access, need);
    // A condition on any other topic would tell whether that exists.
    const touched = new Set(needs.filter(({ type }) => type === "topic").map(({ name }) => name));
    if (conditions.length > touched.size || conditions.some(({ name }) => !touched.has(name))) {
      throw new KafkaError(ErrorCode.INVALID_REQUEST, "a condition must name a topic that the operation touches");
    }
    const destroyed = operation.destroys?.(input);
    if (destroyed && destroyed.topic && !conditions.some(({ name }) => name === destroyed.topic)) {
      throw new KafkaError(ErrorCode.INVALID_REQUEST, `a request that destroys ${destroyed.what} needs the topic's ID`);
    }
    const run = async (progress: Progress): Promise<Outcome> => {
      const requireConditions = () => confirmations.require(conditions);
      const result = await Promise.try(handler, input as never, { access, context, progress, requireConditions })
        .catch((error) => {
          throw error instanceof ActiveGroupsError
            ? new ActiveGroupsError(activeGroupsFor(access, error.groups))
            : error;
        });
      return { result: JSON.stringify(operation.output.parse(result)) };
    };
    const changes = destroyed || operation.changes?.(input);
    if (!changes && !operation.isLong) return { progress: "", outcome: await run(() => {}) };
    const job = changes ? (progress: Progress) => confirmations.once(owner, id, conditions, () => run(progress)) : run;
    const refusal = jobs.start(owner, id, job);
    return refusal === null ? await jobs.stateOf(owner, id) : { progress: "", outcome: refusal };
  }

  /** An unknown field is refused, since it may be what makes a request harmless. @throws {KafkaError} */
  #parse(operation: Declaration, { name, body }: Request, context: RequestContext, access: Access) {
    // An erasure comes in one request, since each request rewrites segments. Its elements are mere numbers.
    const offsets = name === "EraseRecords" && access.holdsOnAnyTopic("Delete") ? MAX_ERASED_RECORDS : 0;
    if (body.length > MAX_BODY_BYTES || valueCount(body) > VALUES_PER_ELEMENT * this.#elementLimit(context) + offsets) {
      limitReached("max.request.elements");
      throw new KafkaError(ErrorCode.INVALID_REQUEST, "the request is too large");
    }
    if (!this.#bodies.has(operation)) this.#bodies.set(operation, bodySchema(operation));
    try {
      const parsed = this.#bodies.get(operation)!.parse(JSON.parse(new TextDecoder().decode(body)));
      return { handler: this.#handlers[name as OperationName] as Handlers["ListSnapshots"], ...parsed };
    } catch (error) {
      const [{ path = [], message = "it is not JSON" } = {}] = error instanceof z.ZodError ? error.issues : [];
      throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `${path.join(".")}: ${message}`.slice(0, 200));
    }
  }
}

/** @throws {KafkaError} */
function declarationOf(name: string): Declaration {
  if (!Object.hasOwn(operations, name)) throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, "no such operation");
  return operations[name as OperationName] as unknown as Declaration;
}

function bodySchema({ input }: Declaration) {
  return z.strictObject({ input: z.strictObject(input), conditions: list(condition).default([]) });
}

/** @throws {KafkaError} */
function requireNeed(access: Access, { operation, type, name, orOnCluster, isStrict }: Need): void {
  if (orOnCluster && access.holds(operation, "cluster")) return;
  const errorCode = !isStrict
    ? access.check(operation, type, name)
    : access.strictlyAllows(operation, type, name)
    ? ErrorCode.NONE
    : ErrorCode.CLUSTER_AUTHORIZATION_FAILED;
  if (errorCode !== ErrorCode.NONE) throw new KafkaError(errorCode, `this needs the permission ${access.lacked}`);
}

/** Counts the values in JSON without parsing it, which can take forty times the memory of its bytes. */
function valueCount(json: Uint8Array): number {
  const [quote, backslash, comma, bracket, brace] = Buffer.from('"\\,[{');
  let count = 0;
  for (let at = 0, isInString = false; at < json.length; at++) {
    const byte = json[at];
    if (byte === quote) isInString = !isInString;
    else if (byte === backslash) at++;
    else if (!isInString && (byte === comma || byte === bracket || byte === brace)) count++;
  }
  return count;
}
