/** Whether this process may still acknowledge anything (its session with the volume is alive). */
export interface Session {
  isValid(): boolean;
}
