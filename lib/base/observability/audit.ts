/**
 * The audit trail: log lines about who authenticated, who was refused what, and who changed what. Each has the field
 * `audit` with its kind. Callers never pass passwords, tokens or the values of settings.
 *
 * Each client has its own rate limit for each kind, so a flood hides neither a change nor what others do. What is left
 * out is counted by client.
 */

import { clientOf } from "../client.ts";
import type { Clock, Timer } from "../clock.ts";
import type { Principal } from "../principal.ts";
import type { LogFields, Logger } from "./logger.ts";

/** Each level includes those before it. */
export const auditLevels = ["off", "denials", "changes", "all"] as const;

const kinds = {
  denial: { from: "denials", linesPerWindow: 200 },
  change: { from: "changes", linesPerWindow: 10_000 },
  login: { from: "all", linesPerWindow: 2000 },
} as const;
type Kind = keyof typeof kinds;

const WINDOW_MS = 10_000;
/** Once a window has the lines of this many busy clients, each further client gets one line. */
const BUSY_CLIENTS = 10;
/** The number of clients that are counted separately in a time window. The rest are counted together as "others". */
const MAX_CLIENTS = 1000;
/** Longer fields are truncated, because clients control most of their content. */
const MAX_FIELD_LENGTH = 1000;

/** Who did something. A request's context implements this interface. */
export interface Actor {
  /** Absent if the client has not authenticated. */
  readonly principal?: Principal;
  readonly clientHost: string;
  readonly clientId?: string | null;
  readonly listener?: { readonly name: string };
}

/** Returns a text such as `User:alice at 10.0.0.7`, or `Broker:kaas (anna) at 127.0.0.1` for a command with the secret. */
export function actorText({ principal, clientHost }: Required<Pick<Actor, "principal" | "clientHost">>): string {
  return `${principal.id}${principal.osUser ? ` (${principal.osUser})` : ""} at ${clientHost}`;
}

interface Window {
  readonly kind: Kind;
  readonly timer: Timer;
  readonly seen: Set<string>;
  readonly countsByClient: Map<string, { written: number; omitted: number }>;
  written: number;
}

/** Writes the audit trail of one process, whatever its log level. */
export class Audit {
  /** The events since the start, whether written or not. */
  readonly counts: Record<Kind, number> = { denial: 0, change: 0, login: 0 };
  readonly #windows = new Map<string, Window>();
  readonly #rank: number;
  readonly #logger: Logger;

  /** @param level one of {@link auditLevels} */
  constructor(private readonly clock: Clock, logger: Logger, level: string) {
    this.#rank = auditLevels.findIndex((one) => one === level);
    this.#logger = logger.unfiltered();
  }

  /** Records a successful authentication. */
  loggedIn(actor: Actor, fields: LogFields = {}): void {
    this.#record("login", "authenticated", actor, fields);
  }

  /**
   * Records a failed authentication or a refused operation. A repetition within the window is only counted.
   * @param rule names the rule that denied access; called only if the event is written
   */
  denied(message: string, actor: Actor, fields: LogFields = {}, rule?: () => string): void {
    this.#record("denial", message, actor, fields, rule);
  }

  /** Counts a repeated denial as omitted, without writing a line. */
  deniedAgain(actor: Actor): void {
    const window = this.#windowFor("denial", actor);
    if (window !== null) countsOf(window, actor).omitted++;
  }

  /** Records a change that has been made, such as "topic created". */
  changed(message: string, actor: Actor, fields: LogFields = {}): void {
    this.#record("change", message, actor, fields);
  }

  /** Reports what was left out so far. */
  stop(): void {
    for (const [name, window] of this.#windows) this.#close(name, window);
  }

  /** Counts an event. Returns null if its kind is not written. */
  #windowFor(kind: Kind, actor: Actor): Window | null {
    this.counts[kind]++;
    if (this.#rank < auditLevels.indexOf(kinds[kind].from)) return null;
    // Unauthenticated clients have a separate limit, so that their events cannot displace the events of users.
    const name = actor.principal ? kind : `unauthenticated ${kind}`;
    return this.#windows.get(name) ?? this.#open(name, kind);
  }

  #record(kind: Kind, message: string, actor: Actor, details: LogFields, rule?: () => string): void {
    const window = this.#windowFor(kind, actor);
    if (window === null) return;
    const counts = countsOf(window, actor);
    const { linesPerWindow } = kinds[kind];
    if (counts.written >= (window.written < BUSY_CLIENTS * linesPerWindow ? linesPerWindow : 1)) {
      return void counts.omitted++;
    }
    const { principal, clientHost, clientId, listener } = actor;
    if (kind === "denial") {
      const key = `${message} ${principal?.id} ${clientHost} ${Object.values(details).map(shortened)}`;
      if (window.seen.has(key)) return void counts.omitted++;
      window.seen.add(key);
    }
    window.written++;
    counts.written++;
    const who = { principal: principal?.id, osUser: principal?.osUser };
    const source = { ...who, client: clientHost, listener: listener?.name, clientId };
    const fields = Object.entries({ audit: kind, ...source, ...details, rule: rule?.() })
      .map(([key, value]) => [key, shortened(value)]);
    this.#logger[kind === "denial" ? "warn" : "info"](message, Object.fromEntries(fields));
  }

  #open(name: string, kind: Kind): Window {
    const timer = this.clock.schedule(WINDOW_MS, () => this.#close(name, window));
    const window: Window = { kind, timer, seen: new Set(), countsByClient: new Map(), written: 0 };
    this.#windows.set(name, window);
    return window;
  }

  #close(name: string, { kind, timer, countsByClient }: Window): void {
    timer.cancel();
    this.#windows.delete(name);
    for (const [of, { omitted }] of countsByClient) {
      if (omitted > 0) {
        this.#logger.warn("audit events were dropped", { audit: kind, of: shortened(of), events: omitted });
      }
    }
  }
}

function countsOf({ countsByClient }: Window, actor: Actor) {
  const own = clientOf(actor);
  const client = countsByClient.size < MAX_CLIENTS || countsByClient.has(own) ? own : "others";
  return countsByClient.get(client) ?? countsByClient.set(client, { written: 0, omitted: 0 }).get(client)!;
}

function shortened(value: unknown): unknown {
  return typeof value === "string" ? value.slice(0, MAX_FIELD_LENGTH) : value;
}
