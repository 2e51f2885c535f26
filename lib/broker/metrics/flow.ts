/** The rate at which records or bytes go in and out of a partition or a client. */

/** Weight of the latest measurement in the rates. */
const LATEST_WEIGHT = 0.5;
/** The rates are 0 after this long without traffic. They would otherwise take a minute to decay. */
const IDLE_SECONDS = 10;

export interface Rates {
  readonly bytesInPerSecond: number;
  readonly bytesOutPerSecond: number;
  readonly recordsInPerSecond: number;
}

/** Handlers add to the plain fields, and `measure` turns those into rates. */
export class Flow implements Rates {
  bytesIn = 0;
  bytesOut = 0;
  recordsIn = 0;
  bytesInPerSecond = 0;
  bytesOutPerSecond = 0;
  recordsInPerSecond = 0;
  #idleSeconds = 0;

  get isIdle(): boolean {
    return this.#idleSeconds >= IDLE_SECONDS;
  }

  /** Updates the rates, `seconds` after the last time. */
  measure(seconds: number): void {
    this.#idleSeconds = this.bytesIn + this.bytesOut > 0 ? 0 : this.#idleSeconds + seconds;
    const next = (rate: number, count: number): number =>
      this.isIdle ? 0 : LATEST_WEIGHT * count / seconds + (1 - LATEST_WEIGHT) * rate;
    this.bytesInPerSecond = next(this.bytesInPerSecond, this.bytesIn);
    this.bytesOutPerSecond = next(this.bytesOutPerSecond, this.bytesOut);
    this.recordsInPerSecond = next(this.recordsInPerSecond, this.recordsIn);
    this.bytesIn = this.bytesOut = this.recordsIn = 0;
  }
}

/** Adds rates up. */
export function totalRates(all: Iterable<Rates>): Rates {
  const total = { bytesInPerSecond: 0, bytesOutPerSecond: 0, recordsInPerSecond: 0 };
  for (const one of all) {
    total.bytesInPerSecond += one.bytesInPerSecond;
    total.bytesOutPerSecond += one.bytesOutPerSecond;
    total.recordsInPerSecond += one.recordsInPerSecond;
  }
  return total;
}
