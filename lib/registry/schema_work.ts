/** All work on the texts of schemas, and the helper thread that does it. See `schema_thread.ts`. */

import { createContext, runInContext } from "node:vm";
import { serveCalls } from "../base/async/thread.ts";
import { nextTurn } from "../base/clock.ts";
import { collectGarbageIfGrown } from "../base/observability/garbage.ts";
import { hashOf } from "./contracts.ts";
import { parserOf, requireFewParts, type SchemaParser } from "./formats/parse_schema.ts";
import {
  BASE64,
  MAX_NAME_LENGTH,
  type ParsedSchema,
  SchemaLimitError,
  type SchemaSource,
  type TextForm,
} from "./formats/parsed_schema.ts";

export const TASK_MS = 6000;
/** Bounds the record names of a schema, because they are stored with it. */
const MAX_RECORD_NAMES = 1000;

export interface ExamineOptions {
  readonly normalizes: boolean;
  /** Whether the client counts the entries of Protobuf maps in the text that it sends, and in a descriptor. */
  readonly countsEntries: Readonly<Record<"text" | "descriptor", boolean>>;
  readonly maxParts: number;
}

const schemaWork = (parse: SchemaParser) => ({
  /** Returns the text to store, and the hashes by which stored schemas are found. */
  examine(source: SchemaSource, { normalizes, countsEntries, maxParts }: ExamineOptions) {
    requireFewParts(source, maxParts);
    const isDescriptor = source.type === "PROTOBUF" && BASE64.test(source.text);
    const given = parse(source);
    const implied = given.withImpliedEntries?.();
    const schema = implied && !countsEntries[isDescriptor ? "descriptor" : "text"] ? implied : given;
    const text = schema.print(normalizes ? "normalized" : "plain");
    requireFewParts({ ...source, text }, maxParts);
    // People write the names of Protobuf types short, and serializers in full.
    const plain: TextForm = source.type === "PROTOBUF" ? "resolved" : "plain";
    const textsOf = (one: ParsedSchema) => [...normalizes ? [one.print("normalized")] : [], one.print(plain)];
    const texts = textsOf(schema);
    const shifted = implied === schema ? undefined : implied;
    const meaningOf = (one: ParsedSchema, withCustomOptions = true) =>
      hashOf([source.type, one.meaning(withCustomOptions)]);
    const asConfluent = normalizes ? implied ?? given : given;
    return {
      text,
      recordNames: schema.recordNames.filter(({ length }) => length <= MAX_NAME_LENGTH).slice(0, MAX_RECORD_NAMES),
      /** The hash of the text; with `normalizes`, also that of the plain text. Never among `formerHashes`. */
      hashes: texts.map((one) => hashOf(implied ? [one] : one)),
      /** The hashes that kaas 0.2.0 computed, if they differ. It ignored which map entries have a message index. */
      formerHashes: implied ? (shifted ? textsOf(shifted) : texts).map(hashOf) : [],
      meanings: {
        own: meaningOf(schema),
        /** Without custom options, which Confluent drops from a descriptor. */
        bare: isDescriptor ? meaningOf(schema, false) : undefined,
        /** With the message indexes that result if map entries are not counted. */
        shifted: shifted && meaningOf(shifted),
        /** Without custom options, and with Confluent's message indexes where they differ from the client's. */
        bareAndShifted: isDescriptor && asConfluent !== schema ? meaningOf(asConfluent, false) : undefined,
      },
    };
  },

  meaning: (source: SchemaSource) => hashOf([source.type, parse(source).meaning()]),

  checkAsNew: (source: SchemaSource) => parse(source).checkAsNew?.(),

  print: (source: SchemaSource, form: TextForm) => parse(source).print(form),

  problems({ reader, writer }: Record<"reader" | "writer", SchemaSource>) {
    if (reader.type !== writer.type) {
      return [`schemaType: the writer's ${writer.type} cannot be read as ${reader.type}`];
    }
    return parse(reader).problemsReading(parse(writer));
  },
});
export type SchemaWork = ReturnType<typeof schemaWork>;

export interface SchemaTask {
  readonly type: SchemaSource["type"];
  readonly kind: keyof SchemaWork;
  readonly parameters: readonly unknown[];
  /** By how much the thread's memory may grow between garbage collections. */
  readonly maxGarbageBytes?: number;
}

export interface SchemaFailure {
  readonly message: string;
  readonly isAtLimit: boolean;
}

/** Resolves to null if the task was interrupted after {@link TASK_MS}. @throws {Error} for {@link schemaFailureOf} */
export async function runSchemaTask(
  { type, kind, parameters }: SchemaTask,
  run = (work: () => unknown) => work(),
): Promise<unknown> {
  const work = schemaWork(await parserOf(type))[kind];
  try {
    return run(() => Reflect.apply(work, null, parameters));
  } catch (error) {
    if ((error as { code?: string }).code === "ERR_SCRIPT_EXECUTION_TIMEOUT") return null;
    throw error;
  }
}

/** Any error is blamed on the schema: libraries throw plain errors, and a long chain of types overflows the stack. */
export function schemaFailureOf(error: unknown): SchemaFailure {
  const message = (error as Error).message.slice(0, 2 * MAX_NAME_LENGTH);
  return { message, isAtLimit: error instanceof SchemaLimitError };
}

/** Serves calls from the main thread until this thread is terminated. */
export function serveSchemaWork(): void {
  // `Worker.terminate` waits for the thread's event loop, so only a script's timeout interrupts an endless pattern.
  const context = createContext();
  const runInTime = (work: () => unknown) =>
    runInContext("work()", Object.assign(context, { work }), { timeout: TASK_MS });
  const answer = async (task: SchemaTask) => {
    try {
      return await runSchemaTask(task, runInTime);
    } finally {
      // Collect garbage in the next turn of the event loop, so that the result is sent first.
      void nextTurn().then(() => collectGarbageIfGrown(task.maxGarbageBytes));
    }
  };
  serveCalls({ answer, failureOf: schemaFailureOf });
}
