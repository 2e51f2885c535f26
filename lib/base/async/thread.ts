/**
 * A helper thread that serves calls. A message starts the thread if it is not running, and is queued until the thread
 * is ready. The thread runs `thread_entry.ts`, which ends in {@link serveCalls}.
 */

import { nextTurn } from "../clock.ts";

/**
 * The free file descriptors required to start a thread, with a margin for concurrent opens. Deno aborts the process if
 * a starting thread cannot get a descriptor.
 */
const START_DESCRIPTORS = 48;

/** The kinds of helper thread; see `thread_entry.ts`. */
export type ThreadName = "cleaner" | "batches" | "disk" | "store" | "schemas";

/** Messages from a thread: first "ready", then the results of calls. */
type FromThread<Failure> =
  | "ready"
  | { readonly id: number; readonly value: unknown }
  | { readonly id: number; readonly failure: Failure };

/** Returns an error's stack or message, for the main thread to log. */
export function textOfFailure(error: unknown): string {
  return error instanceof Error ? error.stack ?? error.message : String(error);
}

/** Returns a function that collects messages, and posts those of one event loop turn together. Each post wakes a thread. */
function batchingSender<T>(post: (messages: T[]) => void): (message: T) => void {
  const waiting: T[] = [];
  return (message) => {
    if (waiting.push(message) === 1) void nextTurn().then(() => post(waiting.splice(0)));
  };
}

interface Call {
  resolve(value: unknown): void;
  reject(error: Error): void;
}

export interface ThreadOptions<Message, Failure> {
  /** Selects what the thread runs; see `main.ts`. */
  readonly name: ThreadName | "console" | "worker";
  /** The program's main module. When evaluated in a thread, it runs that thread. */
  readonly module: string;
  /** Whether messages to the thread travel in arrays; see {@link batchingSender}. */
  readonly isBatched?: boolean;
  /** Returns the ports that move to the thread with a message. Not for batched messages. */
  portsOf?(message: Message): MessagePort[];
  /** Rebuilds an error, since error classes are lost between threads. */
  errorOf(failure: Failure): Error;
  /** Throws unless `count` file descriptors are free. */
  requireDescriptors(count: number): void;
}

/** The main thread's handle on a thread. `Message` is the type sent to it; a call is a message with an `id`. */
export class Thread<Message, Failure> {
  readonly #options: ThreadOptions<Message, Failure>;
  #worker: Worker | null = null;
  /** Messages queued until the thread is ready; null once it is. */
  #queued: Message[] | null = null;
  readonly #calls = new Map<number, Call>();
  #lastId = 0;
  #post: (message: Message) => void = () => {};

  constructor(options: ThreadOptions<Message, Failure>) {
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#worker !== null;
  }

  /** Sends a message that has no response. @throws {DiskError} if too few descriptors are free to start the thread */
  send(message: Message): void {
    this.#worker ??= this.#start();
    if (this.#queued === null) this.#post(message);
    else this.#queued.push(message);
  }

  /**
   * Sends the message that `withId` builds for a new id, and resolves to the result.
   * @throws {Error} if the call fails or the thread ends first
   */
  call(withId: (id: number) => Message): Promise<unknown> {
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      this.send(withId(id));
      this.#calls.set(id, { resolve, reject });
    });
  }

  /** Rejects a call in flight. Its result, if one comes, is dropped. */
  reject(id: number, error: Error): void {
    this.#calls.get(id)?.reject(error);
    this.#calls.delete(id);
  }

  /** Terminates the thread immediately and rejects all calls in flight. */
  end(reason = `the ${this.#options.name} thread was terminated`): void {
    this.#worker?.terminate();
    this.#worker = null;
    for (const call of this.#calls.values()) call.reject(new Error(reason));
    this.#calls.clear();
  }

  #start(): Worker {
    const { name, module, errorOf, portsOf } = this.#options;
    this.#options.requireDescriptors(START_DESCRIPTORS);
    const worker = new Worker(module, { type: "module", name });
    const post = (data: unknown) => worker.postMessage(data, portsOf?.(data as Message) ?? []);
    this.#post = this.#options.isBatched ? batchingSender(post) : post;
    this.#queued = [];
    const receive = (data: FromThread<Failure>) => {
      if (worker !== this.#worker) return;
      if (data === "ready") {
        for (const message of this.#queued ?? []) this.#post(message);
        this.#queued = null;
        return;
      }
      const call = this.#calls.get(data.id);
      this.#calls.delete(data.id);
      if ("failure" in data) call?.reject(errorOf(data.failure));
      else call?.resolve(data.value);
    };
    worker.onmessage = ({ data }) => Array.isArray(data) ? data.forEach(receive) : receive(data);
    worker.onerror = (event) => {
      event.preventDefault();
      if (worker === this.#worker) this.end(`the ${name} thread failed: ${event.message}`);
    };
    return worker;
  }
}

export interface ServeOptions<Message, Failure> {
  /** Returns or resolves to the result of a call. The result of a message without an `id` is dropped. */
  answer(message: Message): unknown;
  /** Serializes what `answer` throws, for {@link ThreadOptions.errorOf}. */
  failureOf(error: unknown, message: Message): Failure;
  /** Whether replies travel in arrays; see {@link batchingSender}. */
  readonly isBatched?: boolean;
}

/** The global scope of a thread. */
declare const self: {
  onmessage(event: MessageEvent): void;
  postMessage(data: unknown): void;
};

/** Answers the messages of this thread's {@link Thread} until it is terminated. Answers begin in order, and may overlap. */
export function serveCalls<Message extends object, Failure>(
  { answer, failureOf, isBatched }: ServeOptions<Message, Failure>,
): void {
  const post = (data: unknown) => self.postMessage(data);
  const reply: (data: FromThread<Failure>) => void = isBatched ? batchingSender(post) : post;
  const serveCall = async (id: number, message: Message) => {
    try {
      reply({ id, value: await answer(message) });
    } catch (error) {
      reply({ id, failure: failureOf(error, message) });
    }
  };
  // An error in a message that is no call is left uncaught, and ends the thread.
  const serve = (message: Message) => "id" in message ? serveCall(message.id as number, message) : answer(message);
  self.onmessage = ({ data }) => Array.isArray(data) ? data.forEach(serve) : serve(data);
  reply("ready");
}
