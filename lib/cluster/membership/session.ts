/** Whether this process may still acknowledge anything (its session with the volume is alive). */
export interface Session {
  /** False for good once the session has ended, and for a moment after the wall clock has jumped. */
  isValid(): boolean;
  /** Like {@link isValid}, but after a clock jump it waits until the volume has shown whether the session goes on. */
  confirm(): boolean | Promise<boolean>;
  /** Where one session follows another: returns the present one, which stays invalid once it has ended. */
  current?(): Session | null;
}
