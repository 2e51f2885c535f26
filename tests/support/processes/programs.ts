/** Programs and rights of this machine that some tests need. */

/** Runs a program silently. False if it fails or does not exist. */
export function succeeds(command: string, ...args: string[]): boolean {
  try {
    return new Deno.Command(command, { args, stdin: "null", stdout: "null", stderr: "null" }).outputSync().success;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

/** Returns whether this system is not Linux, and if so reports why tests are skipped. */
export function needsLinux(forWhat: string): boolean {
  if (Deno.build.os !== "linux") console.error(`tests: IGNORED: Linux is needed for ${forWhat}`);
  return Deno.build.os !== "linux";
}

/** Returns `isThere`. If it is false, reports that tests are skipped, or throws if skipping is not allowed. */
export function isAvailable(what: string, isThere: boolean): boolean {
  if (isThere) return true;
  const message = `${what} is missing, so the tests that need it cannot run`;
  if (Deno.env.get("KAAS_TEST_CLIENTS") === "required") throw new Error(message);
  console.error(`tests: IGNORED: ${message}`);
  return false;
}
