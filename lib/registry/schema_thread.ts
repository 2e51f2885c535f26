/**
 * Keeps the parsing and comparing of schemas off the event loop. Clients take turns, a task that takes too long is
 * interrupted, and an idle thread ends.
 */

import { FairMutex } from "../base/async/mutex.ts";
import { Thread } from "../base/async/thread.ts";
import { currentClient, limitReached } from "../base/client.ts";
import { type Clock, finishesWithin, type Timer } from "../base/clock.ts";
import { FULL_SIZES } from "../config/memory_plan.ts";
import { requireDescriptors } from "../volume/disk/machine.ts";
import { refuseAtBound, refuseCall, RegistryCode, RegistryError } from "./api.ts";
import type { SchemaType } from "./formats/parsed_schema.ts";
import {
  runSchemaTask,
  type SchemaFailure,
  schemaFailureOf,
  type SchemaTask,
  type SchemaWork,
  TASK_MS,
} from "./schema_work.ts";

/** Time is counted in ticks, so that a pause of the whole process is not blamed on a schema. */
const TICK_MS = 250;

/** A task's result, and the time that it took once it had its turn. */
interface Timed<T> {
  readonly value: T;
  readonly spentMs: number;
}

export class SchemaThread {
  readonly #thread: Thread<SchemaTask & { id: number }, SchemaFailure> | null;
  readonly #turns = new FairMutex();
  #idle: Timer | undefined;
  #isClosed = false;

  /** @param module the program's main module. If null, tasks run on the calling thread, without a time limit. */
  constructor(private readonly clock: Clock, module: string | null, readonly sizes = FULL_SIZES.schemas) {
    this.#thread = module === null
      ? null
      : new Thread({ name: "schemas", module, requireDescriptors, errorOf: refusalOf });
  }

  /** Runs a task on schemas of `type`. @throws {RegistryError} @throws {DiskError} without descriptors for the thread */
  run<Kind extends keyof SchemaWork>(type: SchemaType, kind: Kind, ...parameters: Parameters<SchemaWork[Kind]>) {
    const task = { type, kind, parameters, maxGarbageBytes: this.sizes.maxGarbageBytes };
    const running = this.#turns.run(currentClient(), () => this.#run(task)).catch((error) => {
      // The memory setting lowers the size limit only for submitted schemas. Stored schemas have the fixed limit.
      const isReduced = kind === "examine" && this.sizes.maxParts < FULL_SIZES.schemas.maxParts;
      if (error instanceof OverLimit) {
        limitReached(isReduced ? "buffer.memory.max.bytes" : "the bound on the size of a schema");
      }
      throw error;
    });
    return running as Promise<Timed<ReturnType<SchemaWork[Kind]>>>;
  }

  /** Ends the thread once its present task has finished. */
  close(): void {
    this.#isClosed = true;
    void this.#turns.run("", () => this.#end());
  }

  async #run(task: SchemaTask): Promise<Timed<unknown>> {
    const { clock } = this;
    const startMs = clock.monotonicMs();
    // If a task times out although few ticks were counted, the whole process was paused. Run the task again.
    for (let tickedMs = 0; tickedMs < TASK_MS / 2;) {
      const running = this.#call(task);
      while (!await finishesWithin(clock, TICK_MS, running)) tickedMs += TICK_MS;
      const value = await running;
      if (value !== null) return { value, spentMs: Math.min(clock.monotonicMs() - startMs, tickedMs + TICK_MS) };
      // The interruption may have left a library in any state.
      this.#end();
    }
    const message = `Invalid schema: checking it takes more than ${TASK_MS / 1000} s`;
    return refuseAtBound("the time for a schema", "INVALID_SCHEMA", message);
  }

  async #call(task: SchemaTask): Promise<unknown> {
    if (this.#thread === null) {
      return await runSchemaTask(task).catch((error) => Promise.reject(refusalOf(schemaFailureOf(error))));
    }
    if (this.#isClosed) refuseCall("NO_OWNER", "the broker is stopping");
    this.#idle?.cancel();
    try {
      return await this.#thread.call((id) => ({ id, ...task }));
    } finally {
      this.#idle = this.clock.schedule(this.sizes.idleMs, () => this.#end());
    }
  }

  #end(): void {
    this.#idle?.cancel();
    this.#thread?.end();
  }
}

class OverLimit extends RegistryError {}

function refusalOf({ message, isAtLimit }: SchemaFailure): RegistryError {
  return new (isAtLimit ? OverLimit : RegistryError)(RegistryCode.INVALID_SCHEMA, `Invalid schema: ${message}`);
}
