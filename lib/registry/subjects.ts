/**
 * Names of subjects. `:.ctx:orders` is `orders` in the context `.ctx`; the default context `.` has no prefix. A *scope* is
 * what has a config and a mode: a subject, or a context, which is written as a subject with an empty name.
 */

export const DEFAULT_CONTEXT = ".";
export const EVERY_CONTEXT = "*";
/** The scope on which all contexts fall back. */
export const GLOBAL_SCOPE = ":.__GLOBAL:";

/** Splits a subject. Without a prefix, the subject is in `outer`. */
export function splitSubject(subject: string, outer = DEFAULT_CONTEXT): { context: string; name: string } {
  const prefix = /^:(\.[^:]*|\*)(?::|$)/.exec(subject);
  return prefix ? { context: prefix[1], name: subject.slice(prefix[0].length) } : { context: outer, name: subject };
}

/** Returns the one spelling of a subject under which it is stored. */
export function qualifiedSubject(subject: string, outer = DEFAULT_CONTEXT): string {
  const { context, name } = splitSubject(subject, outer);
  return context === DEFAULT_CONTEXT ? name : `:${context}:${name}`;
}

/** Returns the subject that a schema of `referrer` means by `subject`. */
export function referencedSubject(subject: string, referrer: string): string {
  return qualifiedSubject(subject, splitSubject(referrer).context);
}

/** Returns the context that people call `name`, with or without its dot. */
export function contextNamed(name: string): string {
  return name.replaceAll(":", "").replace(/^\.?/, ".");
}

/** Returns the name of the topic whose ACLs govern a subject. */
export function topicOfSubject(subject: string): string {
  return subject.replace(/(?<=.)-(key|value)$/, "");
}
