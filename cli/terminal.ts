/** Command output: results go to `out`, diagnostics to `err`. Injected, so that tests can capture it. */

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

/** Escapes, as JSON does, the characters that would control a terminal or reorder its text, except those in `kept`. */
export function printable(text: string, kept = ""): string {
  return text.replace(
    /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu,
    (one) => kept.includes(one) ? one : `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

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
