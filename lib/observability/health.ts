/**
 * Whether a process is alive, serves, and is healthy: three questions with three answers, as pure functions of facts.
 *
 * - *Alive*: whether it is of use to let it run. It is not once it may never serve again; then a new process should come.
 * - *Ready*, that is *serving*: whether clients should be sent to it. It is from when all that it was given at its start was
 *   opened, or tried, as long as it has a session. A partition that the volume refuses does not make it unready: the others
 *   are served, a restart would not help, and a roll-out must not wait for it.
 * - *Healthy*: whether all is well. People should look when it is not; nobody should be restarted for it.
 */

/** What a broker knows of itself. */
export interface BrokerFacts {
  /** Why the process may not go on; null while it may. */
  readonly superseded: string | null;
  /** Whether the first assignment that knows this broker is in effect, and the network is served. */
  readonly isStarted: boolean;
  readonly hasSession: boolean;
  /** Time since the session was renewed on the volume, or since the start; and how long a session lasts. */
  readonly sinceRenewalMs: number;
  readonly sessionMs: number;
  /** Partitions given at the start that have not been opened or tried yet. */
  readonly toOpen: number;
  /** Set once the process was told to stop. */
  readonly isStopping: boolean;
  /** Partitions and coordinators' shards that it is to lead. */
  readonly duties: number;
  /** Whether it is to be relieved of everything. */
  readonly isDraining: boolean;
  /** Partitions in a state that they should not stay in, as `TOPIC/PARTITION: why`. */
  readonly stalled: readonly string[];
}

/** What a controller that is no broker knows of itself. */
export interface ControllerFacts {
  readonly isStopping: boolean;
  readonly isActive: boolean;
  /** Whether its own presence on the volume is renewed in time. */
  readonly isPresent: boolean;
  readonly sinceRenewalMs: number;
  readonly sessionMs: number;
}

/** An answer: yes without reasons, no with them. */
export interface HealthReport {
  readonly ok: boolean;
  readonly reasons: readonly string[];
}

/** More of them are not listed one by one. */
const LISTED_PARTITIONS = 10;

function verdict(reasons: readonly (string | null)[]): HealthReport {
  const real = reasons.filter((reason) => reason !== null);
  return { ok: real.length === 0, reasons: real };
}

export function brokerIsAlive({ superseded }: BrokerFacts): HealthReport {
  return verdict([superseded]);
}

export function brokerIsReady(facts: BrokerFacts): HealthReport {
  return verdict([
    facts.superseded,
    facts.isStarted ? null : "starting: not all that it needs from the volume is there yet",
    // One that has left in order has none either.
    facts.isStarted && !facts.hasSession && !(facts.isStopping && facts.duties === 0)
      ? "no session: nothing is led until the volume lets a new one begin"
      : null,
    facts.isStarted && facts.toOpen > 0 ? `${counted(facts.toOpen)} to be opened` : null,
    facts.isStopping && facts.duties === 0 ? "stopping: everything was handed over" : null,
  ]);
}

export function brokerIsHealthy(facts: BrokerFacts): HealthReport {
  const { stalled } = facts;
  const more = stalled.length - LISTED_PARTITIONS;
  return verdict([
    ...brokerIsReady(facts).reasons,
    volumeProblem(facts),
    ...stalled.slice(0, LISTED_PARTITIONS),
    more > 0 ? `and ${counted(more)} more` : null,
  ]);
}

/** A controller that stands by is as ready as the active one. */
export function controllerIsReady({ isStopping, isPresent }: ControllerFacts): HealthReport {
  return verdict([
    isStopping ? "stopping" : null,
    isPresent ? null : "the volume does not let it renew its presence",
  ]);
}

export function controllerIsHealthy(facts: ControllerFacts): HealthReport {
  return verdict([...controllerIsReady(facts).reasons, volumeProblem(facts)]);
}

/** A session is renewed each quarter of its duration. */
function volumeProblem(
  { sinceRenewalMs, sessionMs }: Pick<BrokerFacts, "sinceRenewalMs" | "sessionMs">,
): string | null {
  if (sinceRenewalMs < sessionMs / 2) return null;
  return `volume: no renewal for ${(sinceRenewalMs / 1000).toFixed(1)} s`;
}

function counted(partitions: number): string {
  return `${partitions} partition${partitions === 1 ? "" : "s"}`;
}
