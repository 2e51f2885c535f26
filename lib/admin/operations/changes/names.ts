/** Names that brokers accept, but that no client will ever have. */

/** Returns what is wrong with a name that a person has typed, or null. */
export function nameProblem(what: string, name: string): string | null {
  const quoted = `the ${what} ${JSON.stringify(name)}`;
  if (name.trim() === "") return `the ${what} is empty`;
  if (name !== name.trim()) return `${quoted} begins or ends with a space`;
  if (/\p{Cc}/u.test(name)) return `${quoted} has a control character`;
  // The subject of a certificate may have a wildcard as its common name.
  return name.includes("*") && !name.includes("=") ? `${quoted} has a *, which is a wildcard only on its own` : null;
}
