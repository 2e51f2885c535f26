/** What `kaas broker` says to a person at a terminal: what it serves, where the console is, and what to type next. */

import { resolve } from "node:path";
import { shellWord } from "../lib/base/advice.ts";
import { counted } from "../lib/base/counted.ts";
import { formatAddress, isWildcard } from "../lib/base/ip_address.ts";
import { version } from "../lib/base/version.ts";

export interface BannerInfo {
  readonly listeners: readonly { readonly host: string; readonly port: number }[];
  readonly topicCount: number;
  readonly peerCount: number;
  readonly isNewCluster: boolean;
  readonly dataFolder: string;
  readonly consoleUrl: string | null;
  readonly registryUrl: string | null;
  /** The administrator's file, with `--secure`. */
  readonly clientFile?: string | undefined;
}

/** Returns five lines. `kaas` is what the user types to run kaas. */
export function startupBanner(served: BannerInfo, kaas = "kaas"): string {
  const addresses = served.listeners.map(({ host, port }) =>
    formatAddress({ host: isWildcard(host) ? "localhost" : host, port })
  );
  // The address is always named, since a profile may be in use.
  const target = `demo -b ${shellWord(addresses[0])}`;
  const data = `${counted(served.topicCount, "topic")} in ${resolve(served.dataFolder)}`;
  const cluster = served.peerCount > 0
    ? `joined ${counted(served.peerCount, "broker")}`
    : served.isNewCluster
    ? "new cluster"
    : "the only broker";
  const next = served.clientFile === undefined
    ? `echo hello | ${kaas} produce ${target}; ${kaas} consume ${target}`
    : `${kaas} users create alice --produce demo --consume demo --client-file alice.properties --command-config ${
      shellWord(resolve(served.clientFile))
    }`;
  return `kaas ${version} serves Kafka clients on ${addresses.join(", ")}. Ctrl-C stops it.\n` +
    `Cluster:  ${cluster}, with ${data}\n` +
    `Console:  ${served.consoleUrl ?? "off"}\n` +
    `Schemas:  ${served.registryUrl ?? "off"}\n` +
    `Try:      ${next}\n`;
}
