/** Warns a cluster of several machines of NFS delegations before a dead machine does; see `delegation_probe.ts`. */

import { type Clock, onTicks, type Timer } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { DELEGATIONS_PROBLEM, type WriteDelegations } from "../../volume/disk/delegation_probe.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";

const CHECK_MS = 10_000;
/** The time until the next probe. A server can be upgraded, or lose its setting in a reboot. */
const PROBE_MS = { granted: 30_000, unclear: 60_000, none: 600_000 } as const;

interface DelegationWatchOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly folder: string;
  /** @throws {DiskError} */
  probe(): Promise<WriteDelegations>;
  /** Returns the host name of each registered broker. */
  hosts(): string[];
}

/** Watches one data folder. */
export class DelegationWatch implements Component {
  #isGranted = false;
  #nextProbeMs = 0;
  #timer: Timer | undefined;

  constructor(private readonly options: DelegationWatchOptions) {}

  get problem(): string | null {
    return this.#isGranted && this.#hasSeveralMachines ? `${this.options.folder}: ${DELEGATIONS_PROBLEM}` : null;
  }

  start(): void {
    this.#timer = onTicks(this.options.clock, CHECK_MS, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  get #hasSeveralMachines(): boolean {
    return new Set(this.options.hosts()).size > 1;
  }

  async #check(): Promise<void> {
    const { clock, logger, folder, probe } = this.options;
    if (clock.monotonicMs() < this.#nextProbeMs || !this.#hasSeveralMachines) return;
    const found = await probe().catch(ignoreDiskError) ?? "unclear";
    this.#nextProbeMs = clock.monotonicMs() + PROBE_MS[found];
    if (found === "granted" && !this.#isGranted) logger.warn(DELEGATIONS_PROBLEM, { folder });
    if (found !== "unclear") this.#isGranted = found === "granted";
  }
}
