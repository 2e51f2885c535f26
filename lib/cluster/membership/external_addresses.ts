/**
 * External broker addresses, such as those of load balancers, in `DATA/__cluster/addresses.json`. They override the
 * addresses that brokers advertise. Only the Kubernetes operator writes the file; every broker polls it.
 */
import * as z from "zod";
import { type Component, polling } from "../../base/lifecycle.ts";
import { type Disk, ignoreDiskError } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import { FileWatch, WATCH_INTERVAL_MS } from "../../volume/state/file_watch.ts";

const addressSchema = z.object({
  listener: z.string(),
  nodeId: z.int().nonnegative(),
  host: z.string().min(1),
  port: z.int().min(1).max(65535),
});
const fileSchema = z.looseObject({ version: z.literal(1), addresses: z.array(addressSchema).readonly() });

/** Where clients of a listener reach a broker. */
export type ExternalAddress = Readonly<z.infer<typeof addressSchema>>;

export function addressesFile(disk: Disk, dataFolder: string): JsonFile<z.infer<typeof fileSchema>> {
  return new JsonFile(disk, clusterPath(dataFolder, "addresses.json"), fileSchema.parse);
}

/** Returns a component that calls `onChange` whenever the file has changed, unless it is damaged. */
export function externalAddressWatcher(
  { disk, clock }: Platform,
  dataFolder: string,
  onChange: (addresses: readonly ExternalAddress[]) => void,
): Component {
  const file = addressesFile(disk, dataFolder);
  const watch = new FileWatch(disk, clock, file.paths);
  const read = async () => {
    const { kind, value } = await file.read();
    if (kind !== "damaged") onChange(value?.addresses ?? []);
  };
  return polling(clock, WATCH_INTERVAL_MS, () => watch.ifChanged(read).catch(ignoreDiskError));
}
