/** Where a cluster runs. A clone of its whole volume has the same files and inodes, but runs at another *site*. */

import { type Clock, sleep } from "../base/clock.ts";
import { isLoopback } from "../base/ip_address.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import type { BackupState } from "./backup_state.ts";

type Site = NonNullable<BackupState["site"]>;

export interface SiteOptions {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly dataFolders: readonly string[];
  /** Returns the registered brokers, with the hosts that they advertise. */
  brokers(): readonly { readonly nodeId: number; readonly isAlive: boolean; readonly hosts: readonly string[] }[];
}

/** Returns the present site. Each machine may mount the volume at a path of its own. */
export function presentSite({ nodeId, dataFolders, brokers }: SiteOptions, former: Site | undefined): Site {
  // Every machine has the loopback addresses.
  const hosts = new Set(brokers().flatMap(({ hosts }) => hosts).filter((host) => !isLoopback(host)));
  return { hosts: [...hosts].sort(), paths: { ...former?.paths, [nodeId]: dataFolders[0] } };
}

/** Machines are replaced one at a time, so one running broker with a known host shows that the site is the same. */
export async function isElsewhere(options: SiteOptions, { hosts, paths }: Site): Promise<boolean> {
  const { clock, config, nodeId, dataFolders: [path], brokers } = options;
  const known = () => brokers().filter((one) => one.hosts.some((host) => hosts.includes(host)));
  if ((paths[nodeId] ?? path) !== path) return true;
  if (hosts.length === 0 || known().some((one) => one.nodeId === nodeId)) return false;
  // In a clone, the original's brokers seem to run until their sessions have expired.
  if (known().some(({ isAlive }) => isAlive)) await sleep(clock, 2 * config.get("broker.session.timeout.ms"));
  return !known().some(({ isAlive }) => isAlive);
}
