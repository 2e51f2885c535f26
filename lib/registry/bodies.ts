/**
 * The bodies of requests. Null means the same as an absent field, except that it clears a field of a config. Unknown
 * fields are ignored, as in Confluent's registry.
 */

import * as z from "zod";
import { MAX_IMPORTS, refuseAtBound, refuseCall, type RegistryCode } from "./api.ts";
import { MAX_NAME_LENGTH, schemaTypes } from "./formats/parsed_schema.ts";

/** Bounds a body without the text of its schema, since the event loop works through the rest. */
const MAX_STRUCTURE_LENGTH = 256 << 10;
const MAX_VALUES = 10_000;

const LEVELS = ["NONE", ...["BACKWARD", "FORWARD", "FULL"].flatMap((one) => [one, `${one}_TRANSITIVE`])];
const MODES = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

const name = z.string().max(MAX_NAME_LENGTH);
const word = (words: string[]) => z.string().toUpperCase().pipe(z.enum(words));
const texts = z.record(z.string(), z.union([z.string(), z.number(), z.boolean()]).transform(String));
const metadata = z.object({ tags: z.record(z.string(), name.array()), properties: texts, sensitive: name.array() })
  .partial();
const rules = z.object({
  name,
  doc: z.string(),
  kind: z.string(),
  mode: z.string(),
  type: z.string(),
  tags: name.array(),
  params: texts,
  expr: z.string(),
  onSuccess: z.string(),
  onFailure: z.string(),
  disabled: z.union([z.boolean(), z.string()]),
}).partial().array();
const ruleSet = z.object({ migrationRules: rules, domainRules: rules, encodingRules: rules, enableAt: name }).partial();

const schemaBody = z.object({
  schema: z.string(),
  schemaType: z.enum([...schemaTypes, ""]),
  references: z.object({ name, subject: name, version: z.int32() }).array().max(MAX_IMPORTS),
  metadata,
  ruleSet,
  id: z.int32(),
  version: z.int32(),
  // Only an import uses the next two. Confluent ignores them, whatever their values are.
  guid: z.guid().catch(""),
  /** An import leaves a soft-deleted version as it is if this is set. */
  deleted: z.boolean().catch(false),
  schemaTagsToAdd: z.unknown().array(),
  schemaTagsToRemove: z.unknown().array(),
  propagateSchemaTags: z.boolean(),
}).partial();
export type SchemaBody = z.infer<typeof schemaBody>;

const configBody = z.object({
  compatibility: word(LEVELS),
  /** The name in responses, which some clients send back. */
  compatibilityLevel: word(LEVELS),
  compatibilityPolicy: z.literal("STRICT", "kaas supports only STRICT"),
  compatibilityGroup: name,
  alias: name,
  aliasForDeks: z.literal("", "kaas has no key registry"),
  normalize: z.boolean(),
  validateNewSchemas: z.boolean(),
  validateRules: z.boolean(),
  validateFields: z.literal(false, "kaas does not check for reserved fields"),
  defaultMetadata: metadata,
  overrideMetadata: metadata,
  defaultRuleSet: ruleSet,
  overrideRuleSet: ruleSet,
}).partial();
export type Config = Omit<z.infer<typeof configBody>, "compatibilityLevel">;

export function isConfigField(name: string): boolean {
  return Object.hasOwn(configBody.shape, name);
}

/** Each throws `RegistryError`. */
export const parseBody = {
  schema: parser(schemaBody, "INVALID_SCHEMA"),
  /** A field to clear is present, and undefined. */
  config(body: string): Config {
    const { compatibilityLevel, ...given } = parser(configBody, "INVALID_LEVEL")(body);
    const cleared = Object.entries(JSON.parse(body)).filter(([key, value]) => value === null && isConfigField(key));
    return {
      ...Object.fromEntries(cleared.map(([key]) => [key, undefined])),
      ...compatibilityLevel && { compatibility: compatibilityLevel },
      ...given,
    };
  },
  mode: parser(z.object({ mode: word(MODES) }), "INVALID_MODE"),
};

function parser<T>(shape: z.ZodType<T>, code: keyof typeof RegistryCode): (body: string) => T {
  return (body) => {
    const { data, error } = shape.safeParse(jsonOf(body));
    if (error) refuseCall(code, `${error.issues[0].path.join(".") || "the body"}: ${error.issues[0].message}`);
    if (JSON.stringify({ ...data, schema: "" }).length > MAX_STRUCTURE_LENGTH) {
      const message = `references, metadata and rules may take ${MAX_STRUCTURE_LENGTH >> 10} KiB together`;
      refuseAtBound("registry requests", "TOO_LARGE", message);
    }
    return data;
  };
}

function jsonOf(body: string): unknown {
  const tokens = body.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|[,[{]/g);
  if (!tokens.drop(MAX_VALUES).next().done) {
    refuseAtBound("registry requests", "TOO_LARGE", "the body has too many values");
  }
  try {
    return JSON.parse(body, (_, value) => value ?? undefined);
  } catch (error) {
    return refuseCall("BAD_REQUEST", `the body is not JSON: ${(error as Error).message}`);
  }
}
