/** What `kaas repair` reports. */

/** Damaged files, and how to repair them. */
export interface Damage {
  readonly files: readonly string[];
  /** What the repair does and loses, for the operator. */
  readonly effect: string;
  /** Whether the repair takes effect only with the next takeover. */
  readonly needsRestart?: boolean;
  /** Resolves when the repair is durable. Absent if only the operator can act. @throws {DiskError} */
  readonly repair?: () => Promise<void>;
}
