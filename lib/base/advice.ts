/** Commands that messages suggest, which must work when they are pasted. */

export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** Returns the advice for damage in a data folder. */
export function repairAdvice(dataFolder: string): string {
  return `run kaas repair --data ${shellWord(dataFolder)}`;
}

/** Like {@link repairAdvice}, given a path in `__cluster`, or a partition's folder or file. */
export function repairAdviceAt(path: string): string {
  return repairAdvice(path.replace(/\/__cluster\/.*|(\/\.deleted)?\/[^/]+\/\d+(\/\.[^/]*)?$/, ""));
}

/** The flag with which an operator accepts data loss. It is the same for all commands. */
export const ACCEPT_DATA_LOSS = "--accept-data-loss";
