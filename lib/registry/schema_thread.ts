/**
 * Keeps the parsing and comparing of schemas off the event loop. Clients take turns, a task that takes too long is
 * terminated with its thread, and an idle thread ends.
 */

import { FairMutex } from "../base/async/mutex.ts";
import { Thread } from "../base/async/thread.ts";
import { currentClient, limitReached } from "../base/client.ts";
import { type Clock, finishesWithin, type Timer } from "../base/clock.ts";
import { requireDescriptors } from "../volume/disk/machine.ts";
import { refuseCall, RegistryCode, RegistryError } from "./api.ts";
import type { SchemaType } from "./formats/parsed_schema.ts";
import { runSchemaTask, type SchemaTask, type schemaWork } from "./schema_work.ts";

const MAX_PARTS = 100_000;
/** Even the smallest broker takes a schema of a few thousand fields. */
const MIN_SCALE = 0.1;
export const TASK_MS = 6000;
/** Time is counted in ticks, so that a pause of the whole process is not blamed on a schema. */
const TICK_MS = 250;
const IDLE_MS = 60_000;

type Work = typeof schemaWork;

export class SchemaThread {
  /** The most brackets and separators in a new schema, which bounds the memory of all later tasks. */
  readonly maxParts: number;
  readonly #thread: Thread<SchemaTask & { id: number }, string> | null;
  readonly #turns = new FairMutex();
  readonly #loaded = new Set<SchemaType>();
  #idle: Timer | undefined;
  #isClosed = false;

  /**
   * @param module the program's main module. If null, tasks run on the calling thread, without a time limit.
   * @param scale the part of their full size that the broker's buffers have
   */
  constructor(private readonly clock: Clock, module: string | null, scale = 1) {
    this.maxParts = Math.floor(Math.max(scale, MIN_SCALE) * MAX_PARTS);
    this.#thread = module === null
      ? null
      : new Thread({ name: "schemas", module, requireDescriptors, errorOf: invalid });
  }

  /** Runs a task on schemas of `type`. @throws {RegistryError} @throws {DiskError} without descriptors for the thread */
  run<Kind extends keyof Work>(type: SchemaType, kind: Kind, ...parameters: Parameters<Work[Kind]>) {
    return this.#turns.run(currentClient(), () => this.#run(type, { kind, parameters })) as ReturnType<Work[Kind]>;
  }

  /** Ends the thread once its present task has finished. */
  close(): void {
    this.#isClosed = true;
    void this.#turns.run("", () => this.#end());
  }

  async #run(type: SchemaType, task: SchemaTask): Promise<unknown> {
    const thread = this.#thread;
    if (thread === null) {
      const outcome = await runSchemaTask(task);
      return "value" in outcome ? outcome.value : Promise.reject(invalid(outcome.failure));
    }
    if (this.#isClosed) refuseCall("NO_OWNER", "the broker is stopping");
    this.#idle?.cancel();
    this.#idle = this.clock.schedule(IDLE_MS, () => this.#end());
    // A slow start is not the schema's fault.
    if (!this.#loaded.has(type)) await thread.call((id) => ({ id, kind: "load", parameters: [type] }));
    this.#loaded.add(type);
    const running = thread.call((id) => ({ id, ...task }));
    for (let spentMs = 0; spentMs < TASK_MS; spentMs += TICK_MS) {
      if (await finishesWithin(this.clock, TICK_MS, running)) return await running;
    }
    this.#end();
    limitReached("the bound on the time for a schema");
    throw invalid(`checking it takes more than ${TASK_MS / 1000} s`);
  }

  #end(): void {
    this.#idle?.cancel();
    this.#loaded.clear();
    this.#thread?.end();
  }
}

function invalid(reason: string): RegistryError {
  return new RegistryError(RegistryCode.INVALID_SCHEMA, `Invalid schema: ${reason}`);
}
