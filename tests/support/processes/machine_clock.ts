/**
 * Machines whose clocks differ, on one machine: libfaketime (Debian's faketime) shifts what a program is told of the time
 * of day, and leaves its monotonic clock alone.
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

/** Whether there is such a library. */
export const hasMachineClocks = isAvailable("Debian's faketime", library !== undefined);

/** The environment of a program whose clock is so many seconds ahead of (above 0) or behind this machine's. */
export function clockOffBy(seconds: number): Record<string, string> {
  if (library === undefined) throw new Error("libfaketime is not installed");
  return {
    LD_PRELOAD: library,
    FAKETIME: `${seconds < 0 ? "" : "+"}${seconds}s`,
    DONT_FAKE_MONOTONIC: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
  };
}

/** The environment of a program whose clock is off by what `file` says, such as `+1h`. It is reread every second. */
export function clockSetBy(file: string): Record<string, string> {
  const { FAKETIME: _, ...environment } = clockOffBy(0);
  return { ...environment, FAKETIME_TIMESTAMP_FILE: file, FAKETIME_CACHE_DURATION: "1" };
}
