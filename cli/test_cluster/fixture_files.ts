/** Lists the files of fixtures, and names them in errors. */

import { readdirSync } from "node:fs";
import { errorText } from "../../lib/base/observability/logger.ts";

/** Notes, and the files of git, editors and file managers. */
const IGNORED = /^\.|\.(md|txt)$|~$|^(readme|thumbs\.db|desktop\.ini)$/i;

/** Returns the names in a folder, in the same order on each machine. */
export function namesIn(folder: string): string[] {
  return readdirSync(folder).filter((name) => !IGNORED.test(name)).sort();
}

/** Runs `use`, and puts `place` before the message of its failure. */
export async function about<T>(place: string, use: () => T | Promise<T>): Promise<T> {
  try {
    return await use();
  } catch (cause) {
    throw new Error(`${place}: ${errorText(cause, { forPeople: true })}`);
  }
}
