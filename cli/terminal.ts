/** Command output: results go to `out`, diagnostics to `err`. Injected, so that tests can capture it. */

import { printable } from "../lib/base/text_table.ts";

/** The two output streams of a command. Writes never throw; output to a closed pipe is dropped. */
export interface Terminal {
  readonly out: (text: string) => void;
  readonly err: (text: string) => void;
  /** Whether the stream is a terminal. */
  readonly outIsTerminal: boolean;
  readonly errIsTerminal: boolean;
}

/** Returns the stdout and stderr of this process. */
export function processTerminal(): Terminal {
  return {
    out: writer(Deno.stdout),
    err: writer(Deno.stderr),
    outIsTerminal: Deno.stdout.isTerminal(),
    errIsTerminal: Deno.stderr.isTerminal(),
  };
}

/** Starts a text that replaces the present line of `err`. */
export const CLEAR_LINE = "\r\x1b[2K";

/** Wraps a terminal to escape control characters, so that untrusted text cannot inject escape sequences. */
export function escapingTerminal(terminal: Terminal): Terminal {
  return {
    ...terminal,
    out: (text) => terminal.out(printable(text, "\n\t")),
    err(text) {
      const start = text.startsWith(CLEAR_LINE) ? CLEAR_LINE : "";
      terminal.err(start + printable(text.slice(start.length), "\n\t"));
    },
  };
}

function writer(stream: { writeSync(bytes: Uint8Array): number }): (text: string) => void {
  const encoder = new TextEncoder();
  let gone = false;
  return (text) => {
    if (gone) return;
    try {
      for (let bytes = encoder.encode(text); bytes.length > 0;) bytes = bytes.subarray(stream.writeSync(bytes));
    } catch {
      gone = true;
    }
  };
}
