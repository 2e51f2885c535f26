/** The console's thread. `lib/admin/console/gateway/gateway.ts` has already found out who is asking. */

import * as z from "zod";
import { serveCalls, textOfFailure } from "../../../base/async/thread.ts";
import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { KafkaError } from "../../../base/errors.ts";
import { collectGarbageIfGrown } from "../../../base/observability/garbage.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { jsonReply, type Reply, type Task } from "../gateway/calls.ts";
import { ConsoleUser } from "./console_user.ts";
import { webFile } from "./files.ts";
import { access } from "./operations/access.ts";
import { backup } from "./operations/backup.ts";
import { cluster } from "./operations/cluster.ts";
import { groups } from "./operations/groups.ts";
import { messages, search } from "./operations/messages.ts";
import type { Operation, Operations } from "./operations/operation.ts";
import { schemas } from "./operations/schemas.ts";
import { snapshots } from "./operations/snapshots.ts";
import { topics } from "./operations/topics.ts";
import { transactions } from "./operations/transactions.ts";
import { Streams } from "./streams.ts";

/** The operations by name, except for the search, which streams its answer. */
export const operations = new Map<string, Operation<never, unknown>>(
  Object.entries(
    {
      ...cluster,
      ...topics,
      ...messages,
      ...groups,
      ...schemas,
      ...snapshots,
      ...backup,
      ...transactions,
      ...access,
    } satisfies Operations,
  ),
);
const streams = new Streams();

/** Returns the message of an expected failure, and null for any other. */
function explain(error: unknown): string | null {
  if (error instanceof z.ZodError) return z.prettifyError(error);
  if (![CommandFailure, UsageError, KafkaError, DiskError, SyntaxError].some((kind) => error instanceof kind)) {
    return null;
  }
  return (error as Error).message.replace(
    /\b[A-Z_]+_AUTHORIZATION_FAILED\b/,
    "you are not authorized to do this ($&)",
  );
}

/** Yields server-sent events. The status has been sent by then, so any failure is the last event. */
async function* searchStream(consoleUser: ConsoleUser, input: unknown): AsyncGenerator<string, void> {
  const text = (event: unknown) => `data: ${JSON.stringify(event)}\n\n`;
  try {
    for await (const event of search(consoleUser, input)) yield text(event);
  } catch (error) {
    yield text({ error: explain(error) ?? `the search failed: ${error}` });
  }
}

async function operate({ name, body, who, home }: Task & { kind: "operation" }, id: number): Promise<Reply> {
  const consoleUser = ConsoleUser.of(who, home);
  if (name === "search") {
    return streams.start(id, "text/event-stream", searchStream(consoleUser, JSON.parse(body)));
  }
  const operation = operations.get(name);
  if (operation === undefined) return jsonReply({ error: "there is no such operation" }, 404);
  if (operation.isChange && home.isReadOnly) return jsonReply({ error: "this console is read-only" }, 403);
  const input = operation.input.parse(JSON.parse(body)) as never;
  return await streams.json(id, await consoleUser.use((client) => operation.run(input, client, consoleUser)));
}

async function answer(task: Task & { id: number }): Promise<Reply> {
  collectGarbageIfGrown();
  switch (task.kind) {
    case "file": {
      const file = await webFile(task.path);
      return file === null ? jsonReply({ error: "not found" }, 404) : { status: 200, ...file };
    }
    case "operation":
      return await operate(task, task.id).catch((error) => {
        const text = explain(error);
        if (text === null) throw error;
        return jsonReply({ error: text }, 400);
      });
    case "next":
      return await streams.next(task.stream);
    case "cancel":
      return streams.cancel(task.stream);
  }
}

/** Serves calls from the main thread until this thread is terminated. */
export function serveConsole(): void {
  serveCalls({ answer, failureOf: textOfFailure });
}
