/** How an import ends, from folders or from a running cluster. */

const MAX_LISTED = 20;

/** What cannot be imported, and why. */
export class ImportError extends Error {
  override readonly name = "ImportError";

  /** Returns an error with a line for each of the first reasons. */
  static listing(what: string, reasons: readonly string[]): ImportError {
    const more = reasons.length > MAX_LISTED ? [`and ${reasons.length - MAX_LISTED} more`] : [];
    return ImportError.listingAll(what, [...reasons.slice(0, MAX_LISTED), ...more]);
  }

  /** Returns an error with a line for each reason. Without its dash, a line that begins with "kaas" passes for a command. */
  static listingAll(what: string, reasons: readonly string[]): ImportError {
    return new ImportError([`${what}:`, ...reasons].join("\n  - "));
  }
}

/** What an import has published. */
export interface ImportReport {
  readonly topics: { readonly topic: string; readonly partitions: number; readonly bytes: number }[];
  groups: number;
  /** Records or offsets that are, or may be, missing. */
  readonly missing: string[];
  /** What else differs from the Kafka cluster. */
  readonly notes: string[];
}
