/**
 * Validates the shape of API server responses. A proxy or a failing server can send anything with status 200. Fields
 * that kaas does not use are preserved.
 */
import * as z from "zod";
import { apiVersionOf, KubeError, type KubeList, type KubeObject, type ResourceKind, type WatchEvent } from "./api.ts";

const texts = z.record(z.string(), z.string()).optional();
const versioned = z.looseObject({ resourceVersion: z.string().min(1) });
const object = z.looseObject({
  metadata: versioned.extend({
    name: z.string().min(1),
    uid: z.string().optional(),
    generation: z.int().optional(),
    creationTimestamp: z.string().optional(),
    deletionTimestamp: z.string().optional(),
    finalizers: z.array(z.string()).optional(),
    labels: texts,
    annotations: texts,
    ownerReferences: z.array(
      z.looseObject({ apiVersion: z.string(), kind: z.string(), name: z.string(), uid: z.string() }),
    ).optional(),
    managedFields: z.array(z.looseObject({})).optional(),
  }),
  spec: z.looseObject({}).optional(),
  status: z.looseObject({ conditions: z.array(z.looseObject({ type: z.string() })).optional() }).optional(),
});
const list = z.object({ metadata: versioned.extend({ continue: z.string().optional() }), items: z.array(object) });
const failure = z.object({ code: z.int().optional(), reason: z.string().optional(), message: z.string().optional() });
const event = z.discriminatedUnion("type", [
  z.object({ type: z.enum(["ADDED", "MODIFIED", "DELETED"]), object }),
  z.object({ type: z.literal("BOOKMARK"), object: z.object({ metadata: versioned }) }),
  z.object({ type: z.literal("ERROR"), object: failure }),
]);

/** An object that was not stored has no resource version. */
export const dryRunResult = z.object({ metadata: z.object({ name: z.string() }) });

/** Returns the error for a response that makes no sense. */
export function malformed(problem: string): KubeError {
  return new KubeError(0, "Malformed", `malformed response from the API server: ${problem}`);
}

/** Parses part of a response. @throws {KubeError} */
export function parseResponsePart<T>(schema: z.ZodType<T>, json: unknown): T {
  const parsed = schema.safeParse(json);
  if (parsed.success) return parsed.data;
  const [{ path, message }] = parsed.error.issues;
  throw malformed(`${path.join(".") || "body"}: ${message}`);
}

/** Adds `apiVersion` and `kind`, which list items lack. */
function typed(kind: ResourceKind, item: z.infer<typeof object>): KubeObject {
  return { ...item, apiVersion: apiVersionOf(kind), kind: kind.kind };
}

/** Parses the response to a request for the object `name`. @throws {KubeError} */
export function objectOf(kind: ResourceKind, name: string, json: unknown): KubeObject {
  const found = parseResponsePart(object, json);
  if (found.metadata.name !== name) throw malformed(`asked for ${name}, got ${found.metadata.name}`);
  return typed(kind, found);
}

/** Parses a page of a list. `next` is the token for the next page, unless this is the last. @throws {KubeError} */
export function pageOf(kind: ResourceKind, json: unknown): KubeList & { readonly next: string | undefined } {
  const { items, metadata: { resourceVersion, continue: next } } = parseResponsePart(list, json);
  return { items: items.map((item) => typed(kind, item)), resourceVersion, next: next || undefined };
}

/** Parses a watch event. @throws {KubeError} also for an event that reports an error */
export function eventOf(kind: ResourceKind, json: unknown): WatchEvent {
  const { type, object } = parseResponsePart(event, json);
  if (type === "ERROR") throw errorOf(object.code ?? 500, JSON.stringify(object));
  if (type === "BOOKMARK") return { type, resourceVersion: object.metadata.resourceVersion };
  return { type, object: typed(kind, object) };
}

/** Converts an error response, usually a Status object, to a KubeError. */
export function errorOf(status: number, text: string): KubeError {
  try {
    const { reason = "Unknown", message = `HTTP status ${status}` } = failure.parse(JSON.parse(text));
    return new KubeError(status, reason, message);
  } catch {
    return new KubeError(status, "Unknown", `HTTP status ${status}: ${text.slice(0, 200)}`);
  }
}
