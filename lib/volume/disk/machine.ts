/**
 * Machine identity, thread priority, and an advisory lock that the kernel releases when a process dies. The lock is
 * only an optimization: a restart after a crash need not wait for a lease to expire. Correctness never depends on it,
 * since a network volume may not share locks between machines.
 */

import { setPriority } from "node:os";
import process from "node:process";
import { systemClock, within } from "../../base/clock.ts";
import { asDiskError } from "./system_errors.ts";

const USER_VARIABLES = ["SUDO_USER", "USER", "LOGNAME", "USERNAME"];

/** A free lock is acquired within this time. */
const LOCK_TEST_TIMEOUT_MS = 20;
/** How many locks {@link isLockFree} waits for at a time. Each wait occupies one of the few file I/O threads. */
const MAX_AWAITED = 2;
/** A lock that blocks a second handle for this long counts as exclusive, even on a slow volume. */
const PROBE_TIMEOUT_MS = 300;
/** A released lock is granted to the next waiter within this time. */
const GRANT_TIMEOUT_MS = 5000;

/** Identifies one boot of one machine. Compare with {@link sameBoot}, because `bootMs` is not exact. */
export interface MachineIdentity {
  readonly host: string;
  /** Wall-clock boot time in ms. Derived from the uptime, so accurate to a few seconds. */
  readonly bootMs: number;
}

export function machineIdentity(): MachineIdentity {
  return { host: Deno.hostname(), bootMs: Date.now() - uptimeMs() };
}

/** Returns who runs this process. Under sudo, that is the person rather than the account. Containers often have no name. */
export function osUser(): string {
  const names = Deno.permissions.querySync({ name: "env" }).state === "granted" ? USER_VARIABLES : [];
  return names.map((name) => Deno.env.get(name)).find(Boolean) ?? `uid=${Deno.uid()}`;
}

/** Returns the time since the machine started, including its sleep. Setting the wall clock does not change it. */
export function uptimeMs(): number {
  return Deno.osUptime() * 1000;
}

/** Returns whether both identities are from the same boot of the same machine. */
export function sameBoot(a: MachineIdentity, b: MachineIdentity): boolean {
  return a.host === b.host && Math.abs(a.bootMs - b.bootMs) < 3000;
}

/** `held`: another process has the lock. `unsupported`: locking failed, as with ENOLCK, so nothing is known. */
export type LockOutcome = "locked" | "held" | "unsupported";

/** Locks the file at `path` (created if missing) until exit or {@link unlock}. Waits for a holder for `waitMs`. */
export async function lockForLife(path: string, waitMs: number): Promise<LockOutcome> {
  // Lock files are opened write-only, which gets no NFS delegation.
  const file = await Deno.open(path, { write: true, create: true, mode: 0o660 }).catch(() => null);
  if (file === null) return "unsupported";
  const locking = file.lock(true).then(() => "locked" as const, () => "unsupported" as const);
  const outcome = await within(systemClock, waitMs, locking, "held");
  if (outcome === "locked") locked.set(path, file);
  // A lock request cannot be cancelled. If the lock is granted after the timeout, release it by closing the file.
  else void locking.then(() => file.close());
  return outcome;
}

/** Releases a lock that {@link lockForLife} has granted. */
function unlock(path: string): Promise<void> {
  locked.get(path)?.close();
  locked.delete(path);
  return Promise.resolve();
}

/**
 * Returns whether no process on this machine holds the lock of {@link lockForLife}; false if the file is missing. While
 * the lock is held, only one thread waits for it, however often this is called.
 */
export async function isLockFree(path: string): Promise<boolean> {
  if (awaited.has(path) || awaited.size >= MAX_AWAITED) return false;
  let file: Deno.FsFile;
  try {
    file = await Deno.open(path, { write: true });
  } catch {
    return false;
  }
  awaited.add(path);
  const locking = file.lock(true).then(() => true, () => false).finally(() => {
    awaited.delete(path);
    file.close();
  });
  return await within(systemClock, LOCK_TEST_TIMEOUT_MS, locking, false);
}

/** The result of locking one file through two handles. */
export type LockFinding = "exclusive" | "shared" | "unsupported";

/**
 * Tests whether locks are exclusive on the file at `path` (created if missing). `otherPath` names the same file. Leaves
 * nothing open, unless a lock call never returns.
 * @throws {DiskError} if the file cannot be opened
 */
export async function probeLocks(path: string, otherPath: string): Promise<LockFinding> {
  const opened: Deno.FsFile[] = [];
  try {
    opened.push(await Deno.open(path, { write: true, create: true, mode: 0o660 }));
    opened.push(await Deno.open(otherPath, { write: true }));
  } catch (error) {
    for (const file of opened) file.close();
    throw asDiskError("open", path, error);
  }
  const [first, second] = opened;
  const isLocked = (file: Deno.FsFile) => file.lock(true).then(() => true, () => false);
  if (!await isLocked(first)) {
    for (const file of opened) file.close();
    return "unsupported";
  }
  const ended = isLocked(second).finally(() => second.close());
  const isShared = await within(systemClock, PROBE_TIMEOUT_MS, ended, null);
  first.close();
  if (isShared === null) await within(systemClock, GRANT_TIMEOUT_MS, ended, null);
  return isShared === null ? "exclusive" : isShared ? "shared" : "unsupported";
}

/**
 * The nice value of the cleaner thread: just enough for other threads to run first when they wake up. A killed process
 * exits and closes its connections only after each of its threads has been scheduled again. At the lowest priority that
 * takes seconds on a busy machine.
 */
const NICENESS = 5;

/**
 * Lowers the priority of the calling thread; its file I/O threads inherit it. Linux only: elsewhere the call would
 * affect the whole process.
 */
export function lowerThreadPriority(): void {
  if (Deno.build.os !== "linux") return;
  try {
    setPriority(NICENESS);
  } catch {
    // Not permitted: keep the normal priority.
  }
}

/** Never notified, so a wait on it always times out. */
const SLEEP_CELL = new Int32Array(new SharedArrayBuffer(4));

/** Blocks this thread for `ms`, at least for the OS minimum of about 60 µs, so that other threads get its CPU. */
export function sleepThread(ms: number): void {
  Atomics.wait(SLEEP_CELL, 0, 0, Math.max(ms, 0.01));
}

/** Fills `bytes` so that no file system can compress or deduplicate them, and returns them. */
export function fillRandom(bytes: Uint8Array): Uint8Array {
  for (let at = 0; at < bytes.length; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536));
  return bytes;
}

/** Opens a descriptor without touching a volume, to probe the limit of open files. @throws {DiskError} */
export async function spareDescriptor(): Promise<{ close(): void }> {
  try {
    return await Deno.open("/dev/null");
  } catch (error) {
    throw asDiskError("open", "/dev/null", error);
  }
}

/** Checks that `count` descriptors are free at this moment. @throws {DiskError} `"no-descriptor"` */
export function requireDescriptors(count: number): void {
  const opened: Deno.FsFile[] = [];
  try {
    while (opened.length < count) opened.push(Deno.openSync("/dev/null"));
  } catch (cause) {
    const error = asDiskError("open", "/dev/null", cause);
    if (error.kind === "no-descriptor") throw error;
  } finally {
    for (const file of opened) file.close();
  }
}

/** The locks that a broker uses. Injected, so that simulations can replace them. */
export interface MachineLocks {
  lockForLife(path: string, waitMs: number): Promise<LockOutcome>;
  isLockFree(path: string): Promise<boolean>;
  /** Releases a lock. If an implementation lacks this method, its locks last until the process exits. */
  unlock?(path: string): Promise<void>;
}

/** The real file locks. On a network volume they block the calling thread, as `realDisk` does. */
export const machineLocks: MachineLocks = { lockForLife, isLockFree, unlock };

/** Files whose lock is being waited for. */
const awaited = new Set<string>();

/** The locked files, by path. Without a reference, the garbage collector would close them and release the locks. */
const locked = new Map<string, Deno.FsFile>();

/**
 * Returns the lower of `givenBytes`, if positive, and the memory limit of this process's cgroup. Infinity if neither is
 * known and below the machine's memory. The runtime misses the limit of a container on cgroup v1, and `memory.high`, and
 * the sandbox hides those files.
 */
export function memoryLimit(givenBytes: number): number {
  const limits = [givenBytes, process.constrainedMemory?.() ?? 0];
  return Math.min(...limits.filter((bytes) => bytes > 0 && bytes < Deno.systemMemoryInfo().total));
}
