/** Faults in the file operations of real processes, injected by the preloaded library `faults.c`. Linux only. */

import { fileURLToPath } from "node:url";
import { isAvailable, succeeds } from "../processes/programs.ts";
import { temporaryFolder } from "./temporary_folder.ts";

const LETTERS = {
  hang: "h",
  "hang writes": "w",
  /** Only on a network volume can a close hang. */
  "hang closes": "c",
  /** Also hangs path resolution, as for a name that is not in the kernel's cache. */
  "hang lookups": "n",
  "slow syncs": "s",
  "read-only": "r",
  "no locks": "l",
  /** The reported free space is huge, as under a quota. */
  "hide capacity": "q",
};

/** Whether the library can be built. */
export const canInjectFaults = isAvailable("a C compiler", Deno.build.os === "linux" && succeeds("cc", "--version"));

/** One fault at a time, shared by all processes that were started with {@link environment}. */
export class InjectedFaults implements Disposable {
  readonly #folder = temporaryFolder();
  readonly environment = {
    LD_PRELOAD: `${this.#folder.path}/faults.so`,
    KAAS_TEST_FAULTS: `${this.#folder.path}/fault`,
  };

  constructor() {
    const source = fileURLToPath(new URL("faults.c", import.meta.url));
    if (!succeeds("cc", "-shared", "-fPIC", "-o", this.environment.LD_PRELOAD, source)) {
      throw new Error(`${source} does not compile`);
    }
    Deno.writeFileSync(this.environment.KAAS_TEST_FAULTS, new Uint8Array(4096));
  }

  /** Starts a fault for all paths that contain `part`. */
  start(fault: keyof typeof LETTERS, part: string): void {
    this.#write(`\0${part}\0`);
    this.#write(LETTERS[fault]);
  }

  /** Ends the fault. Hung operations go on. */
  end(): void {
    this.#write("\0");
  }

  [Symbol.dispose](): void {
    this.#folder.remove();
  }

  #write(text: string): void {
    using file = Deno.openSync(this.environment.KAAS_TEST_FAULTS, { write: true });
    file.writeSync(new TextEncoder().encode(text));
  }
}
