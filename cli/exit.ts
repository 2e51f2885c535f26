/** Exit codes: 0 success, 1 failure, 2 usage error. `kaas health` ends with 3 if clients are not served. */

export const exitCode = { ok: 0, failure: 1, usage: 2, unavailable: 3 } as const;
export type ExitCode = (typeof exitCode)[keyof typeof exitCode];

/** The signals that ask a process to stop. */
export const stopSignals = ["SIGINT", Deno.build.os === "windows" ? "SIGBREAK" : "SIGTERM"] as const;

/** Passes the unhandled errors of this thread to `report`, instead of ending it. */
export function reportUnhandled(report: (error: unknown) => void): void {
  globalThis.addEventListener("unhandledrejection", (event) => {
    event.preventDefault();
    report(event.reason);
  });
  globalThis.addEventListener("error", (event) => {
    event.preventDefault();
    report(event.error);
  });
}
