/** Starts the components of a process in order and stops them in reverse. */
import { type Clock, onTicks, type Timer } from "./clock.ts";

/** Something that a process starts and stops. `stop` must be safe to call when `start` failed or was never called. */
export interface Component {
  start?(): void | Promise<void>;
  stop(): void | Promise<void>;
}

/**
 * Combines components, each of which may depend on the earlier ones. Absent ones are skipped. `start` ends at the first
 * failure, or when `stop` is called. `stop` runs once: it stops every component, even after a failure, and then throws
 * the first error.
 */
export function inOrder(
  ...listed: readonly (Partial<Component> | null | undefined)[]
): { start(): Promise<void>; stop(): Promise<void> } {
  const components = listed.flatMap((component) => component ?? []);
  let stopping: Promise<void> | null = null;
  return {
    async start() {
      for (const component of components) if (stopping === null) await component.start?.();
    },
    stop: () => stopping ??= stopAll(components.toReversed()),
  };
}

/** Runs `work`. If it fails, stops `component` and throws the error of `work`. */
export async function stopOnFailure<T>(component: Component, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    await stopAll([component]).catch(() => {});
    throw error;
  }
}

/**
 * Undoes a failed start. Declared with `await using`, it stops the added components in reverse when its scope is left
 * without `commit`. Their errors are dropped, since they would hide why the start failed.
 */
export class Rollback implements AsyncDisposable {
  #components: Component[] = [];

  add(component: Component): void {
    this.#components.push(component);
  }

  commit(): void {
    this.#components = [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await stopAll(this.#components.toReversed()).catch(() => {});
  }
}

/** Returns a component that calls `poll` when it starts, and then every `intervalMs`. */
export function polling(clock: Clock, intervalMs: number, poll: () => void | Promise<void>): Component {
  let timer: Timer | null = null;
  return {
    start() {
      timer = onTicks(clock, intervalMs, poll);
      return poll();
    },
    stop: () => timer?.cancel(),
  };
}

async function stopAll(components: readonly Partial<Component>[]): Promise<void> {
  const errors: unknown[] = [];
  for (const component of components) {
    try {
      await component.stop?.();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}
