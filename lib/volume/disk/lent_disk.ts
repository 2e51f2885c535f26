/**
 * Lets a helper thread use files through the disk of the thread that started it. That disk then notices an operation
 * that hangs, and counts the descriptors. The helper makes no system call on the volume, so no file can block it.
 */

import { type Disk, DiskError, type FileHandle, type OpenMode } from "./disk.ts";
import { SharedBuffers } from "./shared_buffers.ts";
import { asDiskError } from "./system_errors.ts";
import { writeAndSync } from "./write_through.ts";

type FileMethod = Exclude<keyof FileHandle, "path">;

/** Opens a file, or calls a method of the file that the call with the id `file` has opened. */
type Operation =
  | { readonly method: "open"; readonly path: string; readonly mode: OpenMode }
  | { readonly method: FileMethod; readonly path: string; readonly file: number; readonly args: unknown[] };

type Call = Operation & { readonly id: number };

interface Reply {
  readonly id: number;
  readonly value?: unknown;
  readonly failure?: Pick<DiskError, "kind" | "operation" | "path">;
}

/** The side that has the disk. */
export class LentDisk {
  readonly #channel = new MessageChannel();
  /** The files that are open or being opened. */
  readonly #files = new Map<number, Promise<FileHandle>>();
  #closing: Promise<unknown> | null = null;

  constructor(private readonly disk: Pick<Disk, "open">) {
    this.#channel.port1.onmessage = ({ data }) => void this.#serve(data);
  }

  /** To be transferred to the helper thread, for its {@link BorrowedDisk}. */
  get port(): MessagePort {
    return this.#channel.port2;
  }

  /** Answers no more calls. Resolves when the operations in flight have ended and all files are closed. Never rejects. */
  async close(): Promise<void> {
    this.#channel.port1.close();
    this.#closing ??= Promise.allSettled(this.#files.values().map(async (file) => await (await file).close()));
    await this.#closing;
  }

  async #serve(call: Call): Promise<void> {
    if (this.#closing !== null) return;
    let reply: Reply;
    try {
      reply = { id: call.id, value: await this.#run(call) };
    } catch (error) {
      const { kind, operation, path } = asDiskError(call.method, call.path, error);
      reply = { id: call.id, failure: { kind, operation, path } };
    }
    if (this.#closing === null) this.#channel.port1.postMessage(reply);
  }

  async #run(call: Call): Promise<unknown> {
    if (call.method === "open") {
      const opening = this.disk.open(call.path, call.mode);
      this.#files.set(call.id, opening);
      await opening;
      return call.id;
    }
    const file = await this.#files.get(call.file);
    if (file === undefined) throw new DiskError("closed", call.method, call.path);
    if (call.method === "writeAndSync") return await writeAndSync(file, ...call.args as [number, Uint8Array]);
    const value = await Reflect.apply(file[call.method], file, call.args);
    if (call.method === "close") this.#files.delete(call.file);
    return value;
  }
}

/** The helper thread's side. */
export class BorrowedDisk {
  readonly #calls = new Map<number, PromiseWithResolvers<unknown>>();
  /** Not shared with another instance: an operation that hangs may write to its buffer after {@link end}. */
  readonly #buffers = new SharedBuffers();
  #lastId = 0;
  #endedBy: Error | null = null;

  constructor(private readonly port: MessagePort) {
    port.onmessage = ({ data }) => this.#receive(data);
  }

  /** Opens a file. @throws {DiskError} or the reason given to {@link end}, as do the methods of the file */
  async open(path: string, mode: OpenMode): Promise<FileHandle> {
    const file = await this.#call<number>({ method: "open", path, mode });
    const call = <T>(method: FileMethod, ...args: unknown[]) => this.#call<T>({ method, path, file, args });
    return {
      path,
      ...this.#buffers.methodsFor(call),
      sync: () => call("sync"),
      truncate: (size) => call("truncate", size),
      size: () => call("size"),
      identity: () => call("identity"),
      close: () => call<void>("close").catch(() => {}),
    };
  }

  /** Fails the calls in flight and all later ones, so that work which waits for a hung file frees its memory. */
  end(reason: Error): void {
    this.#endedBy = reason;
    this.port.close();
    for (const { reject } of this.#calls.values()) reject(reason);
    this.#calls.clear();
  }

  #call<T>(operation: Operation): Promise<T> {
    if (this.#endedBy !== null) return Promise.reject(this.#endedBy);
    const id = ++this.#lastId;
    const call = Promise.withResolvers<unknown>();
    this.#calls.set(id, call);
    this.port.postMessage({ ...operation, id });
    return call.promise as Promise<T>;
  }

  #receive({ id, value, failure }: Reply): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    if (failure === undefined) call?.resolve(value);
    else call?.reject(new DiskError(failure.kind, failure.operation, failure.path));
  }
}
