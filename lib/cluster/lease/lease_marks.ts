/**
 * The marks next to a lease. The first is an empty folder (see `claim.ts`), and the others are empty files:
 *
 *     <lease>.<epoch>           a candidate has claimed this epoch
 *     <lease>.<epoch>.<n>ms     the holder's duration, for observers that find the lease damaged
 *     <lease>.<epoch>.expired   an observer is about to treat the holder of this epoch as dead
 *
 * Before a process treats a lease as expired, it creates a mark and rereads the lease. So if a holder renews and then
 * finds no mark, no process has acted on an expiry, and any that is about to will see the renewal.
 */

import { createClaim } from "../../volume/disk/claim.ts";
import { type Disk, type Entry, ignoreNotFound } from "../../volume/disk/disk.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";

/** Volumes that were upgraded from format 1 or 2 may have a mark of this epoch. It is no claim, and must not count. */
const LOCK_OUT_EPOCH = 2 ** 53;

/** Returns the highest epoch that is claimed in a listing, by the name of the lease. */
export function highestClaims(entries: readonly Entry[]): Map<string, number> {
  const claims = new Map<string, number>();
  for (const { name } of entries) {
    const [, lease, epoch] = /^(.+)\.(\d+)$/.exec(name) ?? [];
    if (lease === undefined || Number(epoch) === LOCK_OUT_EPOCH) continue;
    claims.set(lease, Math.max(Number(epoch), claims.get(lease) ?? 0));
  }
  return claims;
}

/** The marks of one lease. Every method throws `DiskError`. */
export class LeaseMarks {
  readonly #folder: string;
  readonly #prefix: string;

  constructor(private readonly disk: Disk, private readonly path: string) {
    const slash = path.lastIndexOf("/");
    this.#folder = path.slice(0, slash);
    this.#prefix = `${path.slice(slash + 1)}.`;
  }

  /** Claims an epoch. Returns false if another candidate has. */
  claim(epoch: number): Promise<boolean> {
    return createClaim(this.disk, `${this.path}.${epoch}`);
  }

  /** Announces that the holder of `epoch` counts as dead, unless the next read shows a renewal. */
  async markExpired(epoch: number): Promise<void> {
    await createMarker(this.disk, `${this.path}.${epoch}.expired`);
  }

  async markDuration(epoch: number, durationMs: number): Promise<void> {
    await createMarker(this.disk, `${this.path}.${epoch}.${Math.ceil(durationMs)}ms`);
  }

  /** Returns the longest duration in ms that a holder may have, and at least `assumedMs`. */
  async durationMs(assumedMs: number): Promise<number> {
    return Math.max(assumedMs, ...(await this.#list()).map(({ durationMs }) => durationMs));
  }

  /** Returns the highest epoch of any mark; 0 if there is none. */
  async highestEpoch(): Promise<number> {
    return Math.max(0, ...(await this.#list()).map(({ epoch }) => epoch));
  }

  /** Returns whether another process may have treated the lease of `epoch` as expired. */
  async isChallenged(epoch: number): Promise<boolean> {
    return (await this.#list())
      .some((mark) => mark.epoch > epoch || (mark.epoch === epoch && mark.isExpiry));
  }

  /** Removes the marks of earlier holders. */
  async removeBelow(epoch: number): Promise<void> {
    for (const mark of await this.#list()) {
      if (mark.epoch < epoch) await this.disk.remove(`${this.#folder}/${mark.name}`).catch(ignoreNotFound);
    }
  }

  async #list(): Promise<{ name: string; epoch: number; isExpiry: boolean; durationMs: number }[]> {
    return (await this.disk.list(this.#folder)).flatMap(({ name }) => {
      const parts = name.startsWith(this.#prefix) &&
        /^(\d+)(\.expired|\.(\d+)ms)?$/.exec(name.slice(this.#prefix.length));
      if (!parts || Number(parts[1]) === LOCK_OUT_EPOCH) return [];
      return { name, epoch: Number(parts[1]), isExpiry: parts[2] === ".expired", durationMs: Number(parts[3] ?? 0) };
    });
  }
}
