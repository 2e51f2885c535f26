/** A command's access to its process. Injected, so that tests can run commands in-process. */

import { finishesWithin, systemClock } from "../lib/base/clock.ts";
import { UsageError } from "../lib/base/command_errors.ts";
import type { ExitCode } from "./exit.ts";
import type { Streams } from "./streams.ts";
import type { Terminal } from "./terminal.ts";

/** Sets the exit code. The default is 0. */
export type SetExitCode = (code: ExitCode) => void;

export interface CommandContext {
  readonly terminal: Terminal;
  readonly streams: Streams;
  /** The environment variables at process start. */
  readonly environment: Readonly<Record<string, string>>;
  /** What the user types to run kaas, if that is not `kaas`. */
  readonly invocation?: string;
  /** Reads a text file, by default of up to 1 MiB. @throws the system error, or one that says what is wrong with it */
  readonly readTextFile: (path: string, maxMiB?: number) => Promise<string>;
  /** Returns the ID of the file system that holds a path; null if there is no such path. */
  readonly deviceOf: (path: string) => Promise<number | null>;
  /**
   * Permanently revokes permissions that the command no longer needs, for both kaas and its dependencies. A command that
   * reads the volume keeps `sys`, to recognize NFS.
   */
  readonly giveUp: (...rights: ("env" | "net" | "write" | "sys")[]) => Promise<void>;
  /** Asks the user for confirmation. Returns null if stdin is not a terminal. */
  readonly confirm: (question: string) => boolean | null;
  /** Waits for SIGTERM or SIGINT. Another signal, a second or more later, exits immediately. */
  readonly nextStopSignal: () => Promise<string>;
  /** Passes unhandled errors to `report` instead of exiting. A bug in one request must not take all partitions down. */
  readonly reportUnhandled: (report: (error: unknown) => void) => void;
}

/** Reads a variable that stands for a flag without a value. @throws {UsageError} */
export function isSwitchedOn(environment: CommandContext["environment"], name: string): boolean {
  const text = environment[name]?.trim() ?? "";
  if (/^(true|yes|on|1)$/i.test(text)) return true;
  if (/^(false|0|)$/i.test(text)) return false;
  throw new UsageError([`${name}: ${JSON.stringify(text)} is not accepted, expected true or false`]);
}

/** How long a start may continue after a stop signal, so that it can be followed by a clean shutdown. */
const LATE_START_MS = 5000;

/** Waits for a process to start. @throws {Error} if it is told to stop and still does not, as on a hung volume */
export async function unlessStopped<T>(starting: Promise<T>, stopSignal: Promise<string>): Promise<T> {
  await Promise.race([starting, stopSignal]);
  if (await finishesWithin(systemClock, LATE_START_MS, starting)) return await starting;
  throw new Error(`stopped by ${await stopSignal} while waiting for the volume`);
}
