/**
 * External broker addresses, such as those of load balancers, in `DATA/__cluster/addresses.json`. They override the
 * addresses that brokers advertise. Only the Kubernetes operator writes the file; every broker polls it.
 */
import * as z from "zod";
import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";

const addressSchema = z.object({
  listener: z.string(),
  nodeId: z.int().nonnegative(),
  host: z.string().min(1),
  port: z.int().min(1).max(65535),
});
const fileSchema = z.looseObject({ version: z.literal(1), addresses: z.array(addressSchema) });

/** Where clients of a listener reach a broker. */
export type ExternalAddress = Readonly<z.infer<typeof addressSchema>>;

function pathOf(dataFolder: string): string {
  return `${dataFolder}/__cluster/addresses.json`;
}

/** @throws {DiskError} @throws {DamagedFileError} */
export async function readExternalAddresses(disk: Disk, dataFolder: string): Promise<readonly ExternalAddress[]> {
  return (await new JsonFile(disk, pathOf(dataFolder), fileSchema.parse).readOrThrow())?.addresses ?? [];
}

/** Writes the addresses durably. @throws {DiskError} */
export async function writeExternalAddresses(
  disk: Disk,
  dataFolder: string,
  addresses: readonly ExternalAddress[],
): Promise<void> {
  await new JsonFile(disk, pathOf(dataFolder), fileSchema.parse).write(unfenced(disk), {
    version: 1,
    addresses: [...addresses],
  });
}
