/** The console's flags. They belong to the process, so no client can read or change them. */

import type { BrokerConfig } from "../../../config/broker_config.ts";
import { hostFlag, httpAddressOf, listenFlag } from "../../http/address.ts";

export const DEFAULT_ADDRESS = { hostname: "127.0.0.1", port: 9080 };

export const consoleNames = [
  {
    name: "console-listen",
    target: "console.listen",
    ...listenFlag,
    doc: "address of the web console, or none",
    absent: `${DEFAULT_ADDRESS.hostname}:${DEFAULT_ADDRESS.port}, or a free port`,
  },
  {
    name: "console-mode",
    target: "console.mode",
    form: "MODE",
    repeatable: false,
    doc: "read-write, or read-only to forbid changes through the console",
    absent: "read-write",
    convert: (text: string) => /^read-(write|only)$/.test(text) ? { text } : { wanted: "read-write or read-only" },
  },
  {
    name: "console-host",
    target: "console.host",
    ...hostFlag,
    doc: "another host name by which browsers reach the console",
  },
  {
    name: "console-registry",
    target: "console.registry",
    form: "URL",
    repeatable: false,
    doc: "schema registry with which the console decodes messages",
    absent: "the built-in registry",
    convert: (text: string) =>
      /^https?:$/.test(URL.parse(text)?.protocol ?? "") ? { text } : { wanted: "an http or https URL" },
  },
] as const;

export type ConsoleTarget = (typeof consoleNames)[number]["target"];

export interface ConsoleSettings {
  /** Null for the default. */
  readonly address: typeof DEFAULT_ADDRESS | null;
  readonly isReadOnly: boolean;
  readonly hosts: readonly string[];
  readonly registryUrl: string | null;
}

/** What the console needs of its broker's settings. */
export interface HostSettings {
  readonly config: BrokerConfig;
  /** Null if the console is turned off. */
  readonly console: ConsoleSettings | null;
}

/** Removes the console's settings from those given, and returns them. Null if it is turned off. */
export function takeConsoleSettings(given: Map<string, { readonly texts: readonly string[] }>): ConsoleSettings | null {
  const [[listen], [mode], hosts, [registryUrl = null]] = consoleNames.map(({ target }) =>
    given.get(target)?.texts ?? []
  );
  for (const { target } of consoleNames) given.delete(target);
  if (listen === "none") return null;
  return {
    address: httpAddressOf(listen),
    isReadOnly: mode === "read-only",
    hosts,
    registryUrl,
  };
}
