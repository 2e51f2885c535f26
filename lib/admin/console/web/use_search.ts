/** Runs a search step by step, or follows a topic by searching its newest messages again and again. */

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Message, OffsetRange, Search, SearchStep, Topic } from "../api.ts";
import { query } from "./server.ts";
import { sum } from "./words.ts";

/** A search pauses at this many further matches, or after this time. */
export const PAGE = 50;
const PAUSE_MS = 15_000;
const LIVE_ROWS = 200;
const LIVE_MS = 500;
const RETRY_MS = 2000;

export interface Found extends Omit<SearchStep, "rest"> {
  /** Undefined until the first step is back, and while following. */
  rest?: OffsetRange[];
  /** All matches so far, of which Live lists the latest. */
  matches: number;
  /** The offsets that Live has not searched, because they came too fast. */
  skipped: number;
  isRunning: boolean;
  error?: Error | undefined;
}

const NOTHING: Found = { messages: [], matches: 0, searched: 0, undecoded: 0, skipped: 0, isRunning: true };

function added(found: Found, step: SearchStep, messages: Message[]): Found {
  return {
    ...found,
    topicId: step.topicId,
    nowMs: step.nowMs,
    messages,
    matches: found.matches + step.messages.length,
    searched: found.searched + step.searched,
    undecoded: found.undecoded + step.undecoded,
    problem: found.problem ?? step.problem,
    heldBack: step.heldBack ?? found.heldBack,
    error: undefined,
  };
}

async function* findMore(search: Search, found: Found, signal: AbortSignal): AsyncGenerator<Found> {
  const wanted = found.matches + PAGE;
  const endMs = performance.now() + PAUSE_MS;
  while (found.rest?.length !== 0 && found.matches < wanted && performance.now() < endMs) {
    const { topicId, nowMs, rest: left } = found;
    const step = await query(
      "search",
      { ...search, topicId, nowMs, rest: left, limit: wanted - found.matches },
      signal,
    );
    const { rest, scope = found.scope } = step;
    yield found = { ...added(found, step, [...found.messages, ...step.messages]), rest, scope };
  }
}

/** Once it has begun, it outlasts a failure, and continues where it was. */
async function* follow(search: Search, found: Found, signal: AbortSignal): AsyncGenerator<Found> {
  while (!signal.aborted) {
    const { scope: after, topicId, nowMs } = found;
    try {
      const step = await query("search", { ...search, topicId, nowMs, after, limit: LIVE_ROWS }, signal);
      const starts = new Map(after?.map(({ partition, start }) => [partition, start]));
      yield found = {
        ...added(found, step, [...step.messages, ...found.messages].slice(0, LIVE_ROWS)),
        scope: step.scope!.map((range) => ({ ...range, start: starts.get(range.partition) ?? range.start })),
        skipped: found.skipped + sum(step.rest, ({ start, end }) => end - start),
      };
    } catch (error) {
      if (after === undefined) throw error;
      yield { ...found, error: error as Error };
    }
    await new Promise((resolve) => setTimeout(resolve, LIVE_MS));
  }
}

/** Returns those of the messages that a search no longer finds. */
async function missingAmong(search: Search, messages: readonly Message[], signal: AbortSignal): Promise<Message[]> {
  const missing = new Map(messages.map((one) => [`${one.partition}/${one.offset}`, one]));
  let rest = Array.from(Map.groupBy(messages, (one) => one.partition), ([partition, own]) => {
    const offsets = own.map(({ offset }) => offset);
    return { partition, start: Math.min(...offsets), end: Math.max(...offsets) + 1 };
  });
  while (rest.length > 0) {
    const step = await query("search", { ...search, rest, limit: LIVE_ROWS }, signal);
    for (const { partition, offset } of step.messages) missing.delete(`${partition}/${offset}`);
    rest = step.rest;
  }
  return messages.filter(({ partition, offset }) => missing.has(`${partition}/${offset}`));
}

/**
 * A message leaves the list once it is erased, and all do once the topic is replaced.
 * @param opened a message that is shown, though Live may no longer list it
 */
export function useSearch(search: Search, { topicId, erasures }: Topic, opened: Message | undefined) {
  const [found, setFound] = useState(NOTHING);
  const running = useRef<AbortController | null>(null);
  const stop = (error?: Error) => {
    running.current?.abort();
    setFound((last) => ({ ...last, isRunning: false, error }));
  };
  const run = async (before: Found) => {
    running.current?.abort();
    const { signal } = running.current = new AbortController();
    const start = { ...before, isRunning: true, error: undefined };
    setFound(start);
    try {
      for await (const next of (search.from === "live" ? follow : findMore)(search, start, signal)) {
        if (!signal.aborted) setFound(next);
      }
      if (!signal.aborted) stop();
    } catch (error) {
      if (!signal.aborted) stop(error as Error);
    }
  };
  useEffect(() => {
    const again = () => void run(NOTHING);
    again();
    if (search.from !== "live") addEventListener("refresh", again);
    return () => {
      removeEventListener("refresh", again);
      running.current?.abort();
    };
  }, [search]);
  useEffect(() => {
    if ((found.topicId ?? topicId) === topicId) return;
    setFound(NOTHING);
    stop(new Error(`topic ${search.topic} has been replaced by another with this name; search again`));
  }, [topicId]);
  // The erasure may have been in any topic. The search goes on meanwhile, since Live would miss messages if it began anew.
  const [gone, setGone] = useState<ReadonlySet<Message>>(new Set());
  useEffect(() => {
    if (found.topicId !== topicId) return;
    const checking = new AbortController();
    const { signal } = checking;
    const shown = [...found.messages, ...opened ? [opened] : []];
    const check = (): Promise<unknown> =>
      missingAmong({ ...search, topicId, nowMs: found.nowMs }, shown, signal)
        .then((missing) => setGone(new Set(missing)), () => signal.aborted || setTimeout(check, RETRY_MS));
    void check();
    return () => checking.abort();
  }, [erasures, topicId]);
  const messages = useMemo(() => found.messages.filter((one) => !gone.has(one)), [found.messages, gone]);
  return {
    found: { ...found, messages, matches: found.matches - (found.messages.length - messages.length) },
    isOpenedGone: opened !== undefined && (gone.has(opened) || found.topicId === undefined && !found.isRunning),
    stop: () => stop(),
    more: () => run(found),
  };
}
