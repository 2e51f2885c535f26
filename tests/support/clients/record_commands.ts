/** `kaas produce` and `kaas consume` in the test's own process. */

import assert from "node:assert/strict";
import { processStreams } from "../../../cli/streams.ts";
import { run } from "../processes/command_line.ts";

type Chunks = Iterable<string | Uint8Array> | AsyncIterable<string | Uint8Array>;

/** Starts a command whose arguments are separated by spaces. Its standard input arrives in these chunks. */
export function startCommand(bootstrap: string, command: string, input: Chunks = []) {
  const signal = Promise.withResolvers<string>();
  let out = "";
  async function* chunks() {
    for await (const chunk of input) yield typeof chunk === "string" ? new TextEncoder().encode(chunk) : chunk;
  }
  const ended = run([...command.split(" "), "--bootstrap", bootstrap, "--timeout", "60"], {
    nextStopSignal: () => signal.promise,
    streams: {
      ...processStreams,
      input: async (path) => ({
        ...await processStreams.input(path),
        ...path === "-" && { chunks: chunks() },
        isTerminal: false,
      }),
      outIsPipe: () => false,
      write(bytes) {
        out += new TextDecoder().decode(bytes);
        return Promise.resolve(true);
      },
    },
  });
  return {
    ended,
    lines: () => out.split("\n").slice(0, -1),
    interrupt: () => signal.resolve("SIGINT"),
    /** Resolves to the output. The command must succeed silently. */
    async output(): Promise<string> {
      const ran = await ended;
      const complaints = ran.err.replace(/^--(from|until) means \S+Z\n/gm, "");
      assert.deepEqual([ran.code, complaints], [0, ""], command);
      return out + ran.out;
    },
  };
}
