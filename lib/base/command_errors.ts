/** Expected failures of what a person has asked for, at the command line or in the console. */

/** Invalid usage. Each line gives a problem, its source and the expected input. */
export class UsageError extends Error {
  override readonly name = "UsageError";

  constructor(readonly lines: readonly string[]) {
    super(lines.join("\n"));
  }
}

/** An expected failure of a command. The message is shown to the user. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure";
}
