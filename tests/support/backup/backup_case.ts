/** Defines tests with one in-process broker, whose object store is a folder. */

import { backupStateFile } from "../../../lib/backup/backup_state.ts";
import type { StaticSettings } from "../../../lib/config/broker_config.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { WireBroker } from "../brokers/wire_broker.ts";
import { admin } from "../processes/admin.ts";
import { until } from "../processes/broker_process.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";

export const onRequest = { "backup.interval.ms": 0, "remote.log.manager.task.interval.ms": 50 };
export const eagerGc = { "backup.retention.ms": 0, "backup.sweep.interval.ms": 1 };
export const OBJECT = /\/data\/[-\w]+$/;

interface Setup {
  readonly wire: WireBroker;
  readonly store: { readonly path: string; readonly url: string };
  /** Restores the cluster as a drill, and starts a broker on that. */
  restored(settings?: StaticSettings, from?: string): Promise<WireBroker>;
  /** Resolves when two more garbage collections have run from start to end. */
  garbageCollected(): Promise<void>;
}

export function backupTest(name: string, settings: StaticSettings, test: (setup: Setup) => Promise<void>): void {
  Deno.test(name, async () => {
    await using cleanup = new AsyncDisposableStack();
    const store = cleanup.use(temporaryFolder());
    const wire = cleanup.use(await WireBroker.start({ "backup.url": store.url, ...onRequest, ...settings }));
    async function restored(settings = {}, from = store.url) {
      const { path } = cleanup.use(temporaryFolder());
      await admin(`restore ${from} --data ${path} --drill`);
      const idle = { "remote.log.manager.task.interval.ms": 1e9 };
      return cleanup.use(await WireBroker.start({ ...idle, ...settings, "log.dir": path }));
    }
    const garbageCollected = (seen = new Set()) =>
      until(
        async () => seen.add((await backupStateFile(realDisk, wire.folder).readOrThrow())!.sweptMs).size > 3,
        "garbage collections",
      );
    await test({ wire, store, restored, garbageCollected });
  });
}
