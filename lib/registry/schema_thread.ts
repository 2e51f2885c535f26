/**
 * Keeps the parsing and comparing of schemas off the event loop. Clients take turns, a task that takes too long is
 * interrupted, and an idle thread ends.
 */

import { FairMutex } from "../base/async/mutex.ts";
import { Thread } from "../base/async/thread.ts";
import { currentClient, limitReached } from "../base/client.ts";
import { type Clock, finishesWithin, type Timer } from "../base/clock.ts";
import { requireDescriptors } from "../volume/disk/machine.ts";
import { refuseCall, RegistryCode, RegistryError } from "./api.ts";
import type { SchemaType } from "./formats/parsed_schema.ts";
import { runSchemaTask, type SchemaTask, type SchemaWork, TASK_MS } from "./schema_work.ts";

const MAX_PARTS = 100_000;
/** Even the smallest broker takes a schema of a few thousand fields. */
const MIN_SCALE = 0.1;
/** Time is counted in ticks, so that a pause of the whole process is not blamed on a schema. */
const TICK_MS = 250;
const IDLE_MS = 60_000;

/** A task's result, and the time that it took once it had its turn. */
interface Timed<T> {
  readonly value: T;
  readonly spentMs: number;
}

export class SchemaThread {
  /** The most brackets and separators in a new schema, which bounds the memory of all later tasks. */
  readonly maxParts: number;
  readonly #thread: Thread<SchemaTask & { id: number }, string> | null;
  readonly #turns = new FairMutex();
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
  run<Kind extends keyof SchemaWork>(type: SchemaType, kind: Kind, ...parameters: Parameters<SchemaWork[Kind]>) {
    const running = this.#turns.run(currentClient(), () => this.#run({ type, kind, parameters }));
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
    // A task that was interrupted after few ticks has met a pause, and runs again.
    for (let tickedMs = 0; tickedMs < TASK_MS / 2;) {
      const running = this.#call(task);
      while (!await finishesWithin(clock, TICK_MS, running)) tickedMs += TICK_MS;
      const value = await running;
      if (value !== null) return { value, spentMs: Math.min(clock.monotonicMs() - startMs, tickedMs + TICK_MS) };
      // The interruption may have left a library in any state.
      this.#end();
    }
    limitReached("the bound on the time for a schema");
    throw invalid(`checking it takes more than ${TASK_MS / 1000} s`);
  }

  async #call(task: SchemaTask): Promise<unknown> {
    if (this.#thread === null) {
      const outcome = await runSchemaTask(task);
      return "value" in outcome ? outcome.value : Promise.reject(invalid(outcome.failure));
    }
    if (this.#isClosed) refuseCall("NO_OWNER", "the broker is stopping");
    this.#idle?.cancel();
    try {
      return await this.#thread.call((id) => ({ id, ...task }));
    } finally {
      this.#idle = this.clock.schedule(IDLE_MS, () => this.#end());
    }
  }

  #end(): void {
    this.#idle?.cancel();
    this.#thread?.end();
  }
}

function invalid(reason: string): RegistryError {
  return new RegistryError(RegistryCode.INVALID_SCHEMA, `Invalid schema: ${reason}`);
}
