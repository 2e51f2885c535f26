/** Calls to the console's server. The login is a bearer token: a cookie would also go to other ports of the host. */

import { useEffect, useState } from "preact/hooks";
import type { Changes, Input, Output, Queries, Search, SearchEvent } from "../api.ts";

const TOKEN = "kaas.token";

/** The server wants a login with one of these HTTP authentication schemes. */
export class LoginNeeded extends Error {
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
  throw schemes ? new LoginNeeded(error, schemes) : new Error(error);
}

export async function query<Name extends keyof Queries>(name: Name, input: Input<Name>): Promise<Output<Name>> {
  return await (await post(name, input)).json();
}

/** Makes a change, and refreshes all that is shown. */
export async function change<Name extends keyof Changes>(name: Name, input: Changes[Name]): Promise<void> {
  await post(name, input);
  dispatchEvent(new Event("refresh"));
}

export async function logIn({ user, password, token }: Record<string, string>): Promise<void> {
  const pair = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
  const authorization = token ? `Bearer ${token.trim()}` : `Basic ${btoa(pair)}`;
  localStorage.setItem(TOKEN, await (await post("login", {}, null, { authorization })).json());
  location.reload();
}

export async function logOut(): Promise<void> {
  await post("logout", {}).finally(() => {
    localStorage.removeItem(TOKEN);
    location.reload();
  });
}

/** Yields the events of a search. Aborting also stops the server's work. */
export async function* search(input: Search, signal: AbortSignal): AsyncGenerator<SearchEvent> {
  const reader = (await post("search", input, signal)).body!.pipeThrough(new TextDecoderStream()).getReader();
  for (let pending = "";;) {
    const read = await reader.read().catch(() => null);
    if (!read || read.done) throw new Error("The search was interrupted. Start it again.");
    const events = (pending + read.value).split("\n\n");
    pending = events.pop()!;
    for (const text of events) {
      const event = JSON.parse(text.slice("data: ".length));
      if ("error" in event) throw new Error(event.error);
      yield event;
      if (event.rest) return;
    }
  }
}

/** The latest answer, and the error if the latest attempt failed. */
export interface QueryResult<T> {
  data?: T;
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
      const next = await query(name, input).then((data) => ({ data }), (error: Error) => ({ error }));
      if (turn !== latest) return;
      setAnswer((last) => ({ data: last.key === key ? last.data : undefined, key, ...next }));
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
