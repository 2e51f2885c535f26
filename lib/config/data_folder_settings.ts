/** The configured data folders, and which of them get no new partitions (`cordoned.log.dirs`, KIP-1066). */

import type { BrokerConfig } from "./broker_config.ts";

/** Returns all data folders, the home folder first. */
export function dataFoldersOf(config: BrokerConfig): readonly string[] {
  return config.get("log.dirs") ?? config.get("log.dir");
}

/** Returns whether a data folder is closed to new partitions. */
export function isCordoned(config: BrokerConfig, folder: string): boolean {
  return config.get("cordoned.log.dirs").some((name) => name === "*" || isSameFolder(name, folder));
}

/** Validates a value of `cordoned.log.dirs`. Returns an error message, or null if it is valid. */
export function cordonProblem(config: BrokerConfig, cordoned: readonly string[]): string | null {
  const folders = dataFoldersOf(config);
  const unknown = cordoned.find((name) => name !== "*" && !folders.some((folder) => isSameFolder(name, folder)));
  return unknown === undefined
    ? null
    : `cordoned.log.dirs: ${unknown} is not a data folder, expected * or some of ${folders.join(", ")}`;
}

/** Returns whether two paths are equal, ignoring trailing slashes. */
export function isSameFolder(one: string, other: string): boolean {
  return withoutSlash(one) === withoutSlash(other);
}

function withoutSlash(path: string): string {
  return path.replace(/(.)\/+$/, "$1");
}
