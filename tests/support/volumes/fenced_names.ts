/** Recognizes the steps of a fence among the calls of a disk. */

export function isOwnerName(name: string): boolean {
  return name.startsWith(".owner.");
}

/** Whether a rename to this path is the step by which a fence removes a file. */
export function isFencedRemoval(to: string): boolean {
  return /\/\.owner\.[^/]*\/[^/]*\.tmp$/.test(to);
}
