/** The bodies of requests. Null means the same as an absent field, except that it clears a field of a config. */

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
const rules = z.object({ name: name.optional() }).catchall(z.union([z.string(), z.boolean(), name.array(), texts]))
  .array();
const ruleSet = z.object({ migrationRules: rules, domainRules: rules, encodingRules: rules, enableAt: name }).partial();

const NO_TAGS = "kaas does not support changing tags; write them into the schema, or into metadata.tags";

/** Other fields are ignored, since clients send back the versions that they have read. */
const schemaBody = z.object({
  schema: z.string(),
  schemaType: z.enum([...schemaTypes, ""]),
  references: z.object({ name, subject: name, version: z.int32() }).array().max(MAX_IMPORTS),
  metadata,
  ruleSet,
  id: z.int32(),
  version: z.int32(),
  guid: z.guid().or(z.literal("")),
  /** An import leaves a soft-deleted version as it is if this is set. */
  deleted: z.boolean(),
  schemaTagsToAdd: z.unknown().array().max(0, NO_TAGS),
  schemaTagsToRemove: z.unknown().array().max(0, NO_TAGS),
  propagateSchemaTags: z.literal(false, NO_TAGS),
}).partial();
export type SchemaBody = z.infer<typeof schemaBody>;

const configBody = z.strictObject({
  compatibility: word(LEVELS),
  /** The name in responses, which some clients send back. */
  compatibilityLevel: word(LEVELS),
  compatibilityPolicy: z.literal("STRICT", "kaas supports only STRICT"),
  compatibilityGroup: name,
  alias: name,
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

/** Each throws `RegistryError`. */
export const parseBody = {
  schema: parser(schemaBody, "INVALID_SCHEMA"),
  /** A field to clear is present, and undefined. */
  config(body: string): Config {
    const { compatibilityLevel, ...given } = parser(configBody, "INVALID_LEVEL")(body);
    const cleared = Object.entries(JSON.parse(body)).filter(([key, value]) =>
      value === null && key in configBody.shape
    );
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
