/** The schema registry's flags. They belong to the process, so no client can read or change them. */

import { REGISTRY_PORT } from "../../registry/api.ts";
import { hostFlag, type HttpAddress, httpAddressOf, listenFlag } from "../http/address.ts";

export const registryNames = [
  {
    ...listenFlag,
    name: "registry-listen",
    target: "registry.listen",
    doc: "address of the schema registry, or none",
    absent: `127.0.0.1:${REGISTRY_PORT}, or a free port`,
  },
  {
    ...hostFlag,
    name: "registry-host",
    target: "registry.host",
    doc: "another host name by which clients reach the schema registry",
  },
] as const;

export type RegistryTarget = (typeof registryNames)[number]["target"];

export interface RegistrySettings {
  /** Null for the default. */
  readonly address: HttpAddress | null;
  readonly hosts: readonly string[];
  /** Whether the broker runs in a container, where loopback would serve nobody. */
  readonly isContainer: boolean;
}

/** Removes the registry's settings from those given, and returns them. Null if its port is turned off. */
export function takeRegistrySettings(
  given: Map<string, { readonly texts: readonly string[] }>,
  isContainer: boolean,
): RegistrySettings | null {
  const [[listen], hosts] = registryNames.map(({ target }) => given.get(target)?.texts ?? []);
  for (const { target } of registryNames) given.delete(target);
  return listen === "none" ? null : { address: httpAddressOf(listen), hosts, isContainer };
}
