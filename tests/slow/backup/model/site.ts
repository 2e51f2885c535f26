/** A whole broker in this process, on real folders, whose timers run fast and whose process can "die" at any disk call. */

import { dirname } from "node:path";
import type { Clock } from "../../../../lib/base/clock.ts";
import { createLogger } from "../../../../lib/base/observability/logger.ts";
import type { BrokerInternals } from "../../../../lib/broker/instruments.ts";
import type { StaticSettings } from "../../../../lib/config/broker_config.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { fastClock } from "../../../support/backup/sites.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { WireBroker } from "../../../support/brokers/wire_broker.ts";
import { isReplay } from "../../../support/seeds.ts";
import { intercept } from "../../../support/volumes/intercept.ts";

const SPEED = 5;

/** No process of an earlier start is alive. */
const locks = { lockForLife: () => Promise.resolve("locked" as const), isLockFree: () => Promise.resolve(true) };

export class Site implements AsyncDisposable {
  wire!: WireBroker;
  internals!: BrokerInternals;
  /** After so many further calls, the broker reaches neither the volume nor the object store. */
  callsUntilCrash = Infinity;
  /** Sets {@link callsUntilCrash} at the first call with such a path. */
  crashAt: { readonly path: RegExp; readonly callsLater: number } | undefined;
  /** The files that cannot be opened or read, although they are intact. */
  refusedPaths: readonly string[] = [];

  /** A folder in which no file can be opened. */
  #failingFolder: string | undefined;

  /** @param aheadMs how far the wall clock is wrong */
  static async start(
    folder: string,
    settings: StaticSettings,
    aheadMs = 0,
    variables: Record<string, string> = {},
    failingFolder?: string,
  ): Promise<Site> {
    const site = new Site();
    site.#failingFolder = failingFolder;
    const clock: Clock = { ...fastClock(SPEED), wallMs: () => steadyClock.wallMs() + aheadMs };
    const write = (line: string) => isReplay && console.log(line.trimEnd());
    const patient = { "broker.session.timeout.ms": 120_000, "backup.request.timeout.ms": 600_000 };
    site.wire = await WireBroker.start(
      { ...patient, ...settings, "log.dir": folder },
      {
        clock,
        locks,
        variables,
        disk: site.#mortal<Disk>(realDisk),
        logger: createLogger({ level: "warn", format: "text", clock, write }),
        instruments: {
          coordinatorClock: steadyClock,
          wrap: (handler) => handler,
          attach: (all) => site.internals = all,
        },
      },
    );
    return site;
  }

  get port(): number {
    return this.wire.port;
  }

  async crash(): Promise<void> {
    this.callsUntilCrash = 0;
    await this.stop();
  }

  /** May be called again. */
  async stop(): Promise<void> {
    await this.wire.stop().catch(async (error) => {
      if (this.callsUntilCrash > 0) throw error;
      await Deno.remove(this.wire.folder).catch(() => {});
    });
    this.callsUntilCrash = 0;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Wraps a disk or a handle. A dead process loses no page cache, so syncs would only cost time. */
  #mortal<T extends object>(target: T): T {
    return intercept(target, async ({ name, args, proceed }) => {
      if (name !== "close" && this.callsUntilCrash-- <= 0) throw new DiskError("io", name, "after the crash");
      const path = String(args[0]);
      if (this.crashAt?.path.test(path)) {
        this.callsUntilCrash = this.crashAt.callsLater;
        this.crashAt = undefined;
      }
      const isRefused = this.refusedPaths.includes(path) || dirname(path) === this.#failingFolder;
      if (["open", "readFile"].includes(name) && isRefused) {
        throw new DiskError("io", name, path);
      }
      if (name === "sync" || name === "syncFolder") return;
      const result = await proceed();
      return name === "open" ? this.#mortal(result as object) : result;
    });
  }
}
