/** Generates the largest and most repetitive requests of every API in the handler table, from its schema alone. */

import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import {
  type AnyMessage,
  defaultOf,
  type FieldSpec,
  isPresent,
  type MemberSpec,
} from "../../../lib/protocol/schema.ts";
import { batchOf } from "../brokers/wire_broker.ts";
import { servedApis } from "../clients/loose_client.ts";
import { requestFrame } from "../clients/raw_client.ts";

export interface LargeRequest {
  /** Such as `Fetch v12, distinct topics.partitions`. */
  readonly title: string;
  frame(): Uint8Array;
}

/** The resource that requests address. String fields are `name`, or start with it if they must be distinct. */
export interface Target {
  readonly name: string;
  readonly topicId: string;
}

/** Values without which a request would be refused before its items are looked at. */
const plausible: Readonly<Record<string, unknown>> = {
  acks: -1,
  timeoutMs: 30_000,
  resourceType: 2,
  partitionMaxBytes: 1 << 20,
  sessionEpoch: 0,
  replicaId: -1,
  sessionTimeoutMs: 6000,
  rebalanceTimeoutMs: 100,
  transactionTimeoutMs: 1000,
  principalType: "User",
};
export const MAX_ELEMENTS = BrokerConfig.of().get("max.request.elements");
/** Leaves room for the other arrays of a request. */
const SPARE_ELEMENTS = 32;
const LARGEST_BYTES = 99 << 20;
const LONG_NAME_LENGTH = 15_000;

type Style = "repeated" | "distinct" | "long";

/** Yields requests in which one array or byte field has `scale` times its largest size. Other arrays have one item. */
export function* largestRequests(target: Target, scale = 1): Iterable<LargeRequest> {
  for (const [api, { request }] of servedApis) {
    const members = unshared(request.members);
    for (const version of versionsOf(request)) {
      const fields = [...fieldsOf(members, version)];
      const shapes = fields.flatMap(({ path, spec }) =>
        stylesOf(spec, version).map((style) => ({ path, spec, style }))
      );
      for (
        const { path, spec, style } of shapes.length > 0
          ? shapes
          : [{ path: "texts", spec: null, style: "long" } as const]
      ) {
        yield {
          title: `${api} v${version}, ${style} ${path}`,
          frame: () =>
            requestFrame(request, version, valueOf(members, version, target, { large: spec, style, scale }), {
              correlationId: 0,
            }),
        };
      }
    }
  }
}

/** Deep-copies a schema, so that a struct that is used in several places is a distinct object in each. */
function unshared(members: readonly MemberSpec[]): MemberSpec[] {
  const copy = (spec: FieldSpec): FieldSpec => ({
    ...spec,
    element: spec.element && copy(spec.element),
    members: spec.members && unshared(spec.members),
  });
  return members.map((member) => ({ ...member, spec: copy(member.spec) }));
}

/** The latest version, and the latest that names topics instead of giving their ids. */
function versionsOf({ members, minVersion, maxVersion }: AnyMessage): Set<number> {
  let version = maxVersion;
  while (version >= minVersion && countOf("uuid", fieldsOf(members, version)) > 0) version--;
  return new Set(version < minVersion ? [maxVersion] : [maxVersion, version]);
}

function* fieldsOf(
  members: readonly MemberSpec[],
  version: number,
  prefix = "",
): Generator<{ path: string; spec: FieldSpec }> {
  for (const { name, spec } of members.filter(({ spec }) => isPresent(spec, version))) {
    yield { path: prefix + name, spec };
    yield* fieldsOf((spec.element ?? spec).members ?? [], version, `${prefix}${name}.`);
  }
}

function countOf(kind: FieldSpec["kind"], fields: Iterable<{ spec: FieldSpec }>): number {
  return [...fields].filter(({ spec }) => spec.kind === kind || spec.element?.kind === kind).length;
}

function stylesOf(spec: FieldSpec, version: number): Style[] {
  if (spec.kind !== "array") return spec.kind === "bytes" || spec.kind === "records" ? ["long"] : [];
  const hasTexts = countOf("string", fieldsOf([{ name: "", spec }], version)) > 0;
  return hasTexts ? ["repeated", "distinct", "long"] : ["repeated", "distinct"];
}

function valueOf(
  request: readonly MemberSpec[],
  version: number,
  target: Target,
  { large, style, scale }: { large: FieldSpec | null; style: Style; scale: number },
): object {
  const batch = batchOf(["x"]);
  /** `index` is the position in the large array; null outside that array, and if its items are all the same. */
  const struct = (members: readonly MemberSpec[], index: number | null) => {
    const fields: Record<string, unknown> = {};
    for (const { name, spec } of members) {
      fields[name] = plausible[name] ?? (spec.tag === null ? value(spec, index) : defaultOf(spec));
    }
    return fields;
  };
  const items = (spec: FieldSpec) => {
    const [arrays, texts] = (["array", "string"] as const).map((kind) =>
      countOf(kind, fieldsOf([{ name: "", spec }], version))
    );
    const weight = style === "long" ? (arrays + texts) * LONG_NAME_LENGTH / 128 : arrays;
    const length = Math.floor((scale * MAX_ELEMENTS - SPARE_ELEMENTS) / weight);
    return style === "repeated"
      ? new Array(length).fill(value(spec.element!, null))
      : Array.from({ length }, (_, index) => value(spec.element!, index));
  };
  const value = (spec: FieldSpec, index: number | null): unknown => {
    switch (spec.kind) {
      case "array":
        return spec === large ? items(spec) : [value(spec.element!, index)];
      case "struct":
        return struct(spec.members!, index);
      case "string":
        if (index === null) return spec.nullableFrom <= version && spec.declaredDefault === null ? null : target.name;
        return `${target.name}${index}`.padEnd(style === "long" ? LONG_NAME_LENGTH : 0, "x");
      case "uuid":
        return index === null ? target.topicId : target.topicId.slice(0, 24) + `${index}`.padStart(12, "0");
      case "bytes":
      case "records":
        return spec === large ? new Uint8Array(scale * LARGEST_BYTES) : batch;
      case "int32":
        return spec.declaredDefault ?? index ?? 0;
      default:
        return defaultOf(spec);
    }
  };
  return struct(request, large === null ? 0 : null);
}
