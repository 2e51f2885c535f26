/** What `kaas broker` says to a person at a terminal: what it serves, where the console is, and what to type next. */

import { counted } from "../lib/base/counted.ts";
import { version } from "../lib/base/version.ts";

export interface Served {
  readonly listeners: readonly { readonly host: string; readonly port: number }[];
  readonly topicCount: number;
  readonly dataFolder: string;
  readonly consoleUrl: string | null;
  /** The administrator's file, with `--secure`. */
  readonly clientFile?: string | undefined;
}

/** Returns three lines. */
export function greeting(served: Served, environment: Readonly<Record<string, string>>): string {
  const addresses = served.listeners.map(({ host, port }) =>
    `${["", "0.0.0.0", "::"].includes(host) ? "localhost" : host.includes(":") ? `[${host}]` : host}:${port}`
  );
  const kaas = Deno.mainModule.endsWith(".ts") ? "deno task" : environment.npm_command ? "npx kaas" : "kaas";
  const target = addresses[0] === "localhost:9092" ? "demo" : `demo --bootstrap ${addresses[0]}`;
  const data = `${counted(served.topicCount, "topic")} in ${served.dataFolder}`;
  const next = served.clientFile === undefined
    ? `echo hello | ${kaas} produce ${target}; ${kaas} consume ${target}`
    : `${kaas} admin users create alice --produce demo --consume demo --client-file alice.properties --command-config ${served.clientFile}`;
  return `kaas ${version} serves Kafka clients on ${addresses.join(", ")}, with ${data}. Ctrl-C stops it.\n` +
    `Console:  ${served.consoleUrl ?? "off"}\n` +
    `Try:      ${next}\n`;
}
