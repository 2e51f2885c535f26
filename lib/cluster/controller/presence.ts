/** The lease by which a dedicated controller shows that it is alive. Brokers do not campaign while one exists. */
import type { Clock, Random } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import { type Disk, ignoreNotFound } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { Fence } from "../../volume/fence.ts";
import { FORMAT_VERSION, requireKnownFormat } from "../../volume/state/format_version.ts";
import { HeldLease, leaseRole, parseLease } from "../lease/lease.ts";
import { controllersFolder, type VolumeView } from "./create_controller.ts";

/** A lease that has not been renewed for this long is removed. Allows for clock skew. */
const ABANDONED_MS = 60 * 60_000;

/** A held presence lease. `stop` releases it. */
export interface Presence extends Component {
  readonly lease: HeldLease;
  /** The last assertion that has failed, and ended the lease; null if none has. */
  readonly violation: string | null;
  /**
   * Acquires the lease again if it has expired.
   * @throws {UnknownFormatError} if a later version has raised the format meanwhile
   * @throws {DiskError}
   */
  restore(): Promise<void>;
}

/**
 * Acquires the presence lease of the controller `name`.
 * @throws {UnknownFormatError}
 * @throws {DiskError}
 */
export async function acquirePresence(
  { disk, clock, dataFolder, machine, durationMs }: Omit<VolumeView, "locks" | "nodeId">,
  random: Random,
  name: string,
): Promise<Presence> {
  const folder = controllersFolder(dataFolder);
  const path = `${folder}/${name}.json`;
  await makeDurableFolder(disk, folder);
  await removeEnded(disk, clock, folder);
  let violation: string | null = null;
  const acquire = () =>
    HeldLease.acquire({
      disk,
      clock,
      path,
      holder: name,
      incarnation: random.uuid(),
      process: { ...machine, address: "" },
      durationMs,
      extraFields: () => ({ formatVersion: FORMAT_VERSION }),
      afterWrite: () => requireKnownFormat(disk, dataFolder),
      holderIsGone: () => true,
      onLost(loss) {
        if (loss.kind === "broken") violation = loss.error.message;
      },
    });
  let lease = await acquire();
  return {
    get lease() {
      return lease;
    },
    get violation() {
      return violation;
    },
    async restore() {
      if (!await lease.confirm()) lease = await acquire();
    },
    stop: () => lease.release(),
  };
}

/** Removes the leases of processes that stopped cleanly, or died long ago. Brokers poll every lease that is there. */
async function removeEnded(disk: Disk, clock: Clock, folder: string): Promise<void> {
  const entries = await disk.list(folder);
  for (const { name } of entries.filter(({ name }) => name.endsWith(".json"))) {
    const { value: lease } = await new JsonFile(disk, `${folder}/${name}`, parseLease).read();
    const stat = await disk.stat(`${folder}/${name}`).catch(ignoreNotFound);
    const isAbandoned = stat && clock.wallMs() - stat.modifiedMs > ABANDONED_MS;
    if (lease?.released !== true && !isAbandoned) continue;
    await Fence.revoke(disk, folder, leaseRole(name));
    for (const one of entries) {
      if (one.name.startsWith(name)) await disk.remove(`${folder}/${one.name}`).catch(ignoreNotFound);
    }
  }
}
