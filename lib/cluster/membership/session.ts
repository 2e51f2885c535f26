/** Whether this process may still acknowledge anything (its session with the volume is alive). */
export interface Session {
  /** Permanently false once the session has ended, and briefly after the wall clock has jumped. */
  isValid(): boolean;
  /** Like {@link isValid}, but after a clock jump it waits until the volume has shown whether the session survived. */
  confirm(): boolean | Promise<boolean>;
  /** Like {@link confirm}, and also finds a revocation: if true, a successor will read what is durable now. */
  verify(): boolean | Promise<boolean>;
  /** Returns the current session. The result stays invalid even after a new session starts. */
  current?(): Session | null;
}
