/** Counts in messages for people. */

/** Formats a count: `1 topic`, `12,000 topics`. */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}
