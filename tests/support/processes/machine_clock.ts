/**
 * Simulates clock skew between machines. libfaketime (Debian's faketime) shifts a process's wall clock, and leaves its
 * monotonic clock alone.
 */
import { isAvailable } from "./programs.ts";

const LIBRARIES = ["x86_64", "aarch64"].map((machine) => `/usr/lib/${machine}-linux-gnu/faketime/libfaketimeMT.so.1`);
const library = LIBRARIES.find((path) => {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
});

/** Whether libfaketime is installed. */
export const hasMachineClocks = isAvailable("Debian's faketime", library !== undefined);

/** Returns the environment variables that shift a process's wall clock by `seconds`, which may be negative. */
export function clockOffBy(seconds: number): Record<string, string> {
  if (library === undefined) throw new Error("libfaketime is not installed");
  return {
    LD_PRELOAD: library,
    FAKETIME: `${seconds < 0 ? "" : "+"}${seconds}s`,
    DONT_FAKE_MONOTONIC: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
  };
}

/**
 * Returns the environment variables that shift the wall clock by the offset in `file`, such as `+1h`. The file is
 * reread every second.
 */
export function clockSetBy(file: string): Record<string, string> {
  const { FAKETIME: _, ...environment } = clockOffBy(0);
  return { ...environment, FAKETIME_TIMESTAMP_FILE: file, FAKETIME_CACHE_DURATION: "1" };
}
