/** The words for a cluster that has changed since a person saw it, whether the client or the broker has noticed. */

/** @param was an ID, or null if there was no such thing */
export function identityChange(name: string, was: string | null, is: string | null): string {
  if (was === null) return `${name} exists now`;
  return is === null ? `${name} no longer exists` : `${name} has been replaced by another with this name`;
}

export function valueChange(name: string, was: unknown, is: unknown): string {
  return `${name} was ${was ?? "not set"}, and is ${is ?? "not set"} now`;
}

export function noLongerAsShown(changes: readonly string[]): string {
  return `nothing was changed, because the cluster is no longer as it was shown: ${changes.join("; ")}`;
}
