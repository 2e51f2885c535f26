/** All work on the texts of schemas, and the helper thread that does it. See `schema_thread.ts`. */

import { createContext, runInContext } from "node:vm";
import { serveCalls } from "../base/async/thread.ts";
import { nextTurn } from "../base/clock.ts";
import { collectGarbageIfGrown } from "../base/observability/garbage.ts";
import { hashOf } from "./contracts.ts";
import { parserOf, type SchemaParser } from "./formats/parse_schema.ts";
import {
  BASE64,
  MAX_NAME_LENGTH,
  SchemaLimitError,
  type SchemaSource,
  type TextForm,
  workLimit,
} from "./formats/parsed_schema.ts";

export const TASK_MS = 6000;
/** The names are stored with the schema. */
const MAX_RECORD_NAMES = 1000;
/** A declaration in Protobuf counts as this many parts, and so many characters of a descriptor count as one. */
const PROTOBUF_PARTS = 4;

const schemaWork = (parse: SchemaParser) => ({
  /** Returns the text to store, and its hash. With `normalizes`, the hash of the plain text follows. */
  examine(source: SchemaSource, { normalizes, maxParts }: { normalizes: boolean; maxParts: number }) {
    requireFewParts(source, maxParts);
    const schema = parse(source);
    const text = schema.print(normalizes ? "normalized" : "plain");
    requireFewParts({ ...source, text }, maxParts);
    // People write the names of Protobuf types short, and serializers in full.
    const plain = schema.print(source.type === "PROTOBUF" ? "resolved" : "plain");
    const recordNames = schema.recordNames.filter(({ length }) => length <= MAX_NAME_LENGTH).slice(0, MAX_RECORD_NAMES);
    return { text, recordNames, hashes: (normalizes ? [text, plain] : [plain]).map(hashOf) };
  },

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

/** A part takes up to 1 KiB once it is parsed, however short its text is. @throws {SchemaError} */
function requireFewParts({ type, text, imports }: SchemaSource, maxParts: number): void {
  const spend = workLimit("parts, with those of its references", maxParts);
  for (const one of [text, ...imports.map(({ text }) => text)]) {
    if (type === "PROTOBUF" && BASE64.test(one)) spend(one.length / PROTOBUF_PARTS);
    for (const _ of one.matchAll(/[{[<,;]/g)) spend(type === "PROTOBUF" ? PROTOBUF_PARTS : 1);
  }
}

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
      // The result leaves first.
      void nextTurn().then(() => collectGarbageIfGrown(task.maxGarbageBytes));
    }
  };
  serveCalls({ answer, failureOf: schemaFailureOf });
}
