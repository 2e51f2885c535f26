/**
 * External broker addresses, such as those of load balancers, in `DATA/__cluster/addresses.json`. They override the
 * addresses that brokers advertise. Only the Kubernetes operator writes the file; every broker polls it.
 */
import * as z from "zod";
import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";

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
  return new JsonFile(disk, `${dataFolder}/__cluster/addresses.json`, fileSchema.parse);
}
