/** Calls to the console's server. The login is a bearer token: a cookie would also go to other ports of the host. */

import { useEffect, useState } from "preact/hooks";
import type { Changes, Input, Outcome, Output, Preview, Queries } from "../api.ts";

const TOKEN = "kaas.token";
/** A query that takes this long is reported, and goes on. A confirmation is sent again. */
const SILENT_MS = 7000;

/** The server has answered that it will not, or cannot, do that. */
class Refusal extends Error {}

/** The server wants a login with one of these HTTP authentication schemes. */
export class LoginNeeded extends Refusal {
  constructor(message: string, readonly schemes: string[]) {
    super(message);
  }
}

async function post(name: string, input: unknown, signal: AbortSignal | null = null, headers = {}): Promise<Response> {
  const response = await fetch(`api/${name}`, {
    method: "POST",
    headers: { "content-type": "application/json", "kaas-token": localStorage.getItem(TOKEN) ?? "", ...headers },
    body: JSON.stringify(input),
    signal,
  }).catch(() => Promise.reject(new Error("The broker that serves this console does not respond.")));
  if (response.ok) return response;
  const { error, schemes } = await response.json().catch(() => ({ error: `HTTP status ${response.status}` }));
  throw schemes ? new LoginNeeded(error, schemes) : new (response.status < 500 ? Refusal : Error)(error);
}

export async function query<Name extends keyof Queries>(
  name: Name,
  input: Input<Name>,
  signal?: AbortSignal,
): Promise<Output<Name>> {
  return await (await post(name, input, signal)).json();
}

/** @param shown the preview that this one renews */
export async function preview<Name extends keyof Changes>(
  name: Name,
  input: Changes[Name],
  shown?: Preview,
): Promise<Preview> {
  return await (await post(`${name}/preview`, { ...input, state: shown?.state })).json();
}

/** Makes the change that was previewed, and refreshes all that is shown. */
export function change(name: keyof Changes, { id, subject, params, state }: Preview): Promise<Outcome> {
  const doubt = `The answer was lost, so the change of ${subject} may have been made: check before you repeat it.`;
  const send = async (): Promise<Outcome | null> =>
    await (await post(name, { ...params, state }, AbortSignal.timeout(SILENT_MS), { "kaas-confirmation": id })).json();
  // A confirmation that comes again gets its first outcome, or null while it runs.
  const again = (error: Error) =>
    error instanceof Refusal ? Promise.reject(error) : send().catch(() => Promise.reject(error));
  const outcome = async (): Promise<Outcome> => await send().catch(again) ?? await outcome();
  return outcome()
    .catch((error: Error) => {
      const isInDoubt = !(error instanceof Refusal);
      return { error: isInDoubt ? `${doubt} ${error.message}` : error.message, lines: [], warnings: [], isInDoubt };
    })
    .finally(() => dispatchEvent(new Event("refresh")));
}

export async function logIn({ user, password, token }: Record<string, string>): Promise<void> {
  const pair = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
  const authorization = token ? `Bearer ${token.trim()}` : `Basic ${btoa(pair)}`;
  const headers = { authorization, "kaas-user-colons": `${user?.match(/:/g)?.length ?? 0}` };
  localStorage.setItem(TOKEN, await (await post("login", {}, null, headers)).json());
  location.reload();
}

export function hadSession(): boolean {
  return localStorage.getItem(TOKEN) !== null;
}

export async function logOut(): Promise<void> {
  await post("logout", {}).finally(() => {
    localStorage.removeItem(TOKEN);
    location.reload();
  });
}

/** The latest answer, and the error if the latest attempt failed. */
export interface QueryResult<T> {
  data?: T;
  /** When `data` arrived. */
  atMs?: number;
  error?: Error;
}

/** Repeats a query while the page is visible. A slow query is repeated less often, to spare the brokers. */
export function useQuery<Name extends keyof Queries>(name: Name, input: Input<Name>, everyMs = 2000) {
  const key = JSON.stringify([name, input]);
  const [answer, setAnswer] = useState<QueryResult<Output<Name>> & { key?: string }>({});
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    let latest = 0;
    const ask = async () => {
      clearTimeout(timer);
      if (document.hidden && latest > 0) return;
      const turn = ++latest;
      const startMs = performance.now();
      const show = (next: QueryResult<Output<Name>>) =>
        setAnswer((last) => ({ ...last.key === key && last, key, error: undefined, ...next }));
      timer = setTimeout(() => show({ error: new Error("The cluster does not respond.") }), SILENT_MS);
      const next = await query(name, input).then((data) => ({ data, atMs: Date.now() }), (error: Error) => ({ error }));
      if (turn !== latest) return;
      clearTimeout(timer);
      show(next);
      timer = setTimeout(ask, everyMs + Math.min(performance.now() - startMs, 4 * everyMs));
    };
    const listening = new AbortController();
    for (const event of ["refresh", "visibilitychange"]) addEventListener(event, ask, { signal: listening.signal });
    void ask();
    return () => {
      latest++;
      clearTimeout(timer);
      listening.abort();
    };
  }, [key]);
  return answer.key === key ? answer : {};
}
