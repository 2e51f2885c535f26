/** The calls of `kaas test-broker`. An unknown name is refused, since a test would otherwise silently run without it. */

import * as z from "zod";
import { toDotPath } from "zod/v4/core";
import { ErrorCode } from "../base/errors.ts";
import { type AclOperation, operationCodes } from "../security/authorization/acl.ts";

const settings = z.record(z.string(), z.union([z.string(), z.number(), z.boolean()]));
const count = z.int("must be a positive integer").positive("must be a positive integer");
const index = z.int("must be a whole number, at least 0").nonnegative("must be a whole number, at least 0");
const errorName = z.string().refine((name) => name !== "NONE" && Object.hasOwn(ErrorCode, name), {
  error: ({ input }) => `is ${input}, which is not the name of a Kafka error`,
});

const topic = z.preprocess(
  (given) => typeof given === "string" ? { name: given } : given,
  options({ name: z.string(), partitions: count.optional(), config: settings.default({}) }),
);
export const topicList = z.array(topic);
const partition = { topic: z.string(), partition: index.default(0) };
const ofBroker = options({ broker: index.default(0) });
const nothing = options({});
const timeoutMs = index.default(30_000);

/** Which requests a rule is about. */
const selectors = {
  api: z.string().optional(),
  topic: z.string().optional(),
  partition: index.optional(),
  group: z.string().optional(),
  clientId: z.string().optional(),
  broker: index.optional(),
  nth: count.optional(),
  times: count.optional(),
};

const acl = options({
  principal: z.string(),
  operation: z.enum(Object.keys(operationCodes) as AclOperation[]),
  topic: z.string().optional(),
  group: z.string().optional(),
  transactionalId: z.string().optional(),
  cluster: z.boolean().optional(),
  prefixed: z.boolean().default(false),
  deny: z.boolean().default(false),
});

const PARAMS = {
  start: options({
    brokers: count.max(32).default(1),
    topics: topicList.default([]),
    settings: settings.default({}),
    fixtures: z.string().optional(),
    acls: z.array(acl).default([]),
  }),
  stop: nothing,
  clear: nothing,
  reset: nothing,
  keep: nothing,
  logs: nothing,
  createTopic: topic,
  produce: options({ topic: z.string(), records: z.array(z.record(z.string(), z.unknown())) }),
  records: options({ topic: z.string(), count: index.default(0), timeoutMs }),
  waitForAssignment: options({
    group: z.string().optional(),
    topic: z.string().optional(),
    members: count.default(1),
    timeoutMs,
  }),
  waitUntilIdle: options({ timeoutMs }),
  addFault: options({
    ...selectors,
    error: errorName.optional(),
    applied: z.boolean().optional(),
    delayMs: index.optional(),
    loseResponse: z.boolean().optional(),
    evict: z.string().optional(),
    status: z.int().min(400).max(599).optional(),
  }),
  clearFaults: nothing,
  checkFaults: nothing,
  hold: options(selectors),
  waitForHold: options({ hold: count.optional(), timeoutMs }),
  release: options({ hold: count.optional() }),
  evict: options({ group: z.string(), member: z.string().optional() }),
  beginSearch: nothing,
  nextFailure: nothing,
  endSearch: options({ language: z.enum(["python", "javascript", "go", "java"]).default("javascript") }),
  refuseWrites: options({ topic: z.string().optional(), error: errorName.default("NOT_ENOUGH_REPLICAS") }),
  acceptWrites: nothing,
  dropConnections: nothing,
  leaderOf: options(partition),
  movePartition: options({ ...partition, to: index.optional() }),
  stopBroker: ofBroker,
  crashBroker: ofBroker,
  startBroker: ofBroker,
  advanceClock: options({ ms: index }),
};

export type Method = keyof typeof PARAMS;
export type Params<Name extends Method> = z.output<(typeof PARAMS)[Name]>;
type Call = { [Name in Method]: { readonly method: Name; readonly params: Params<Name> } }[Method];

/** Null counts as absent, since that is how most languages write an omitted argument. */
function options<Shape extends z.ZodRawShape>(shape: Shape) {
  const expected = `expected { ${Object.keys(shape).join(", ")} }`;
  const object = z.strictObject(shape, {
    error: (issue) => issue.code === "unrecognized_keys" ? `unknown option ${issue.keys}, ${expected}` : expected,
  });
  return z.preprocess((given) => {
    if (typeof given !== "object" || given === null || Array.isArray(given)) return given;
    return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== null));
  }, object);
}

const envelope = options({
  id: z.unknown().optional(),
  cluster: z.union([z.string(), z.number()]).optional(),
  method: z.string(),
  params: z.unknown().optional(),
});

/** @throws {Error} */
export function parseCall(json: unknown): Call {
  const { method, params = {} } = parsed("the call", envelope, json);
  if (!Object.hasOwn(PARAMS, method)) {
    throw new Error(`unknown method ${method}, expected one of ${Object.keys(PARAMS).join(", ")}`);
  }
  return { method, params: parsed(method, PARAMS[method as Method] as z.ZodType, params) } as Call;
}

/** @throws {Error} naming `what`, and the place in it */
export function parsed<T>(what: string, schema: z.ZodType<T>, json: unknown): T {
  const { data, error } = schema.safeParse(json);
  if (error === undefined) return data;
  const [{ path, message }] = error.issues;
  throw new Error([what, toDotPath(path), message].filter(Boolean).join(": "));
}
