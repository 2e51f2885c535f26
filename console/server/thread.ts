/** The console's thread. `cli/console/gateway.ts` has already found out who is asking. */

import { z } from "zod";
import { jsonReply, type Reply, type Task } from "../../cli/console/calls.ts";
import { CommandFailure, UsageError } from "../../cli/exit.ts";
import { DiskError } from "../../lib/disk/disk.ts";
import { KafkaError } from "../../lib/errors.ts";
import { type FromThread, textOfFailure } from "../../lib/threads/thread.ts";
import { webFile } from "./files.ts";
import { access } from "./operations/access.ts";
import { cluster } from "./operations/cluster.ts";
import { groups } from "./operations/groups.ts";
import { messages, search } from "./operations/messages.ts";
import type { Operation, Operations } from "./operations/operation.ts";
import { topics } from "./operations/topics.ts";
import { transactions } from "./operations/transactions.ts";
import { Visitor } from "./visitor.ts";

declare const self: {
  onmessage(event: MessageEvent<Task & { id: number }>): void;
  postMessage(message: FromThread<string>): void;
};

const MAX_SEARCHES = 16;
/** A search is cancelled if the browser takes no event for this long. */
const UNREAD_MS = 60_000;

const operations = new Map<string, Operation<never, unknown>>(
  Object.entries({ ...cluster, ...topics, ...messages, ...groups, ...transactions, ...access } satisfies Operations),
);
const searches = new Map<number, { events: AsyncGenerator<unknown>; askedMs: number }>();

/** Returns the message of an expected failure. @throws any other */
function explain(error: unknown): string {
  if (error instanceof z.ZodError) return z.prettifyError(error);
  if (![CommandFailure, UsageError, KafkaError, DiskError, SyntaxError].some((kind) => error instanceof kind)) {
    throw error;
  }
  return (error as Error).message.replace(
    /\b[A-Z_]+_AUTHORIZATION_FAILED\b/,
    "you do not have the right to do this ($&)",
  );
}

function eventReply(event: unknown, stream?: number): Reply {
  return { status: 200, type: "text/event-stream", body: event ? `data: ${JSON.stringify(event)}\n\n` : "", stream };
}

function cancel(stream: number): void {
  void searches.get(stream)?.events.return(null);
  searches.delete(stream);
}

async function nextEvent(stream: number): Promise<Reply> {
  const running = searches.get(stream);
  if (running === undefined) return eventReply(null);
  running.askedMs = performance.now();
  const { done, value } = await running.events.next().catch((error) => ({
    done: true,
    value: { error: explain(error) },
  }));
  if (done) cancel(stream);
  return eventReply(value, done ? undefined : stream);
}

async function operate({ name, body, who, home }: Task & { kind: "operation" }, id: number): Promise<Reply> {
  const visitor = Visitor.of(who, home);
  if (name === "search") {
    if (searches.size >= MAX_SEARCHES) return jsonReply({ error: "too many searches are running" }, 503);
    searches.set(id, { events: search(visitor, JSON.parse(body)), askedMs: performance.now() });
    return eventReply(null, id);
  }
  const operation = operations.get(name);
  if (operation === undefined) return jsonReply({ error: "there is no such operation" }, 404);
  if (operation.isChange && home.isReadOnly) return jsonReply({ error: "this console is read-only" }, 403);
  const input = operation.input.parse(JSON.parse(body)) as never;
  return jsonReply(await visitor.use((client) => operation.run(input, client, visitor)));
}

async function answer(task: Task & { id: number }): Promise<Reply> {
  switch (task.kind) {
    case "file": {
      const file = await webFile(task.path);
      return file === null ? jsonReply({ error: "not found" }, 404) : { status: 200, ...file };
    }
    case "operation":
      return await operate(task, task.id).catch((error) => jsonReply({ error: explain(error) }, 400));
    case "next":
      return await nextEvent(task.stream);
    case "cancel":
      cancel(task.stream);
      return eventReply(null);
  }
}

/** Serves the main thread until it ends this one. */
export function serveConsole(): void {
  self.onmessage = ({ data: task }) =>
    void answer(task).then(
      (value) => self.postMessage({ id: task.id, value }),
      (error) => self.postMessage({ id: task.id, failure: textOfFailure(error) }),
    );
  setInterval(() => {
    for (const [stream, { askedMs }] of searches) if (performance.now() - askedMs > UNREAD_MS) cancel(stream);
  }, UNREAD_MS);
  self.postMessage("ready");
}
