/**
 * `check-volume` as a pair: the checking process uses the mount of a peer on another machine, over HTTP.
 *
 * The peer touches files only inside the folder of the checks, and cannot create that folder. The folder's name is
 * random, so a caller must have access to the volume itself, or see the traffic.
 */

import { Buffer } from "node:buffer";
import { FOLDER_PREFIX } from "../../lib/admin/check_volume/run.ts";
import { retry } from "../../lib/base/async/retry.ts";
import { keepAlive, systemClock } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { formatAddress, type HostAndPort } from "../../lib/base/ip_address.ts";
import { addressesToBind } from "../../lib/base/listener_sockets.ts";
import { type Disk, DiskError, type FileHandle, type OpenMode } from "../../lib/volume/disk/disk.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { asDiskError } from "../../lib/volume/disk/system_errors.ts";

/** How long the checking process waits for its peer to start. */
const START_MS = 30_000;

/** A method of the disk or, with `handle`, of an open file. Paths start with `/` at the peer's folder. */
interface Call {
  readonly writerId: string;
  readonly method: string;
  readonly path: string;
  readonly handle?: number;
  readonly args: unknown[];
}

/** Serves one run of the checks on `folder`. Resolves when the checking process has finished. */
export async function serveAsPeer(folder: string, { host, port }: HostAndPort, onListen: () => void): Promise<void> {
  const files: FileHandle[] = [];
  const handle = async (request: Request) => {
    if (request.method === "DELETE") servers.forEach((server) => void server.shutdown());
    if (request.method !== "POST") return new Response();
    try {
      return new Response(encode({ value: await answer(folder, files, decode(await request.text())) }));
    } catch (error) {
      const { kind, cause } = asDiskError("call", folder, error);
      return new Response(encode({ kind, cause: cause instanceof Error ? cause.message : kind }));
    }
  };
  const servers = addressesToBind(host, port)
    .map(({ hostname, port }) => Deno.serve({ hostname, port, onListen() {} }, handle));
  onListen();
  await Promise.all(servers.map(({ finished }) => finished));
}

async function answer(folder: string, files: FileHandle[], { writerId, method, path, handle, args }: Call) {
  const base = FOLDER_PREFIX + writerId;
  const refusal = new DiskError("permission", method, path);
  const inside = (path: string) => {
    if (!path.startsWith(`/${base}/`) || !/^(\/\.?\w[\w.~-]*)+$/.test(path)) throw refusal;
    return folder + path;
  };
  if (!/^\w{12}$/.test(writerId)) throw refusal;
  if (handle !== undefined) {
    if (files[handle].path !== inside(path)) throw refusal;
    return await useFile(files[handle], method, args);
  }
  switch (method) {
    case "open":
      return files.push(await realDisk.open(inside(path), args[0] as OpenMode)) - 1;
    case "list":
      if (path === "") return (await realDisk.list(folder)).filter(({ name }) => name.startsWith(base));
      return await realDisk.list(inside(path));
    case "stat":
      return await realDisk.stat(path === `/${base}` ? folder + path : inside(path));
    case "makeFolder":
      return await realDisk.makeFolder(inside(path), { parents: false });
    case "rename":
      return await realDisk.rename(inside(path), inside(args[0] as string));
    case "readFile":
    case "refresh":
    case "remove":
    case "syncFolder":
    case "space":
      return await realDisk[method](inside(path));
    default:
      throw refusal;
  }
}

async function useFile(file: FileHandle, method: string, args: unknown[]): Promise<unknown> {
  const result = await Reflect.apply(Reflect.get(file, method), file, args);
  return method === "read" ? (args[1] as Uint8Array).subarray(0, result as number) : result;
}

/**
 * Returns the peer's view of the folder. Disposal stops the peer. The disk neither creates nor removes recursively.
 * @throws {CommandFailure} if the peer does not answer; so does each call of the disk
 */
export async function connectToPeer(address: HostAndPort): Promise<{ disk: Disk; folder: string } & AsyncDisposable> {
  const folder = formatAddress(address);
  const { writerId } = realDisk;
  const send = (method: string, body?: string) =>
    fetch(`http://${folder}`, { method, body }).then((response) => response.text()).catch(() => {
      throw new CommandFailure(`no peer answers at ${folder}; start one there with --serve`);
    });
  const call = async (method: string, path: string, args: unknown[] = [], handle?: number) => {
    const request: Call = { writerId, method, path: path.slice(folder.length), args, handle };
    const { value, kind, cause } = decode(await send("POST", encode(request)));
    if (kind !== undefined) throw new DiskError(kind, method, path, { cause: new Error(cause) });
    return value;
  };
  const fileOf = (path: string, handle: number): FileHandle => ({
    path,
    async read(position, into) {
      const bytes = await call("read", path, [position, into], handle);
      into.set(bytes);
      return bytes.length;
    },
    write: (...args) => call("write", path, args, handle),
    truncate: (...args) => call("truncate", path, args, handle),
    sync: () => call("sync", path, [], handle),
    size: () => call("size", path, [], handle),
    identity: () => call("identity", path, [], handle),
    close: () => call("close", path, [], handle).catch(() => {}),
  });
  const backoff = { minMs: 50, maxMs: 500 };
  await keepAlive(retry(systemClock, () => send("GET"), { backoff, timeoutMs: START_MS, isRetriable: () => true }));
  return {
    folder,
    disk: {
      writerId,
      open: async (path, mode) => fileOf(path, await call("open", path, [mode])),
      rename: (from, to) => call("rename", from, [to.slice(folder.length)]),
      link: () => Promise.reject(new DiskError("permission", "link", folder)),
      list: (path) => call("list", path),
      refresh: (path) => call("refresh", path),
      stat: (path) => call("stat", path),
      readFile: (path) => call("readFile", path),
      makeFolder: (path) => call("makeFolder", path),
      remove: (path) => call("remove", path),
      syncFolder: (path) => call("syncFolder", path),
      space: (path) => call("space", path),
    },
    [Symbol.asyncDispose]: async () => void await send("DELETE").catch(() => {}),
  };
}

function encode(message: object): string {
  return JSON.stringify(
    message,
    (_, value) => value instanceof Uint8Array ? { base64: Buffer.from(value).toString("base64") } : value,
  );
}

function decode(text: string) {
  return JSON.parse(
    text,
    (_, value) => typeof value?.base64 === "string" ? new Uint8Array(Buffer.from(value.base64, "base64")) : value,
  );
}
