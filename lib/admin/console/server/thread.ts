/** The console's thread. `lib/admin/console/gateway/gateway.ts` has already found out who is asking. */

import * as z from "zod";
import { serveCalls, textOfFailure } from "../../../base/async/thread.ts";
import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { KafkaError } from "../../../base/errors.ts";
import { collectGarbageIfGrown } from "../../../base/observability/garbage.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { jsonReply, type Reply, type Task } from "../gateway/calls.ts";
import { confirm, preview } from "./changes.ts";
import { ConsoleUser } from "./console_user.ts";
import { webFile } from "./files.ts";
import { access } from "./operations/access.ts";
import { backup } from "./operations/backup.ts";
import { cluster } from "./operations/cluster.ts";
import { groups } from "./operations/groups.ts";
import { messages } from "./operations/messages.ts";
import type { Change, Operations, Query } from "./operations/operation.ts";
import { schemas } from "./operations/schemas.ts";
import { snapshots } from "./operations/snapshots.ts";
import { topics } from "./operations/topics.ts";
import { transactions } from "./operations/transactions.ts";
import { Streams } from "./streams.ts";

export const operations = new Map<string, Query<never, unknown> | Change<never>>(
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
  if (error instanceof z.ZodError) {
    const field = error.issues[0].path.findLast((step) => typeof step === "string") ?? "the request";
    return `this value of ${field} is not possible`;
  }
  const isExpected = [CommandFailure, UsageError, KafkaError, DiskError, SyntaxError].some((kind) =>
    error instanceof kind
  );
  return isExpected ? (error as Error).message : null;
}

async function operate(
  { name, body, isConfirmation, who, home }: Task & { kind: "operation" },
  id: number,
): Promise<Reply> {
  const consoleUser = ConsoleUser.of(who, home);
  const operation = operations.get(name.replace(/\/preview$/, ""));
  if (operation === undefined) return jsonReply({ error: "there is no such operation" }, 404);
  if ("plan" in operation && home.isReadOnly) return jsonReply({ error: "this console is read-only" }, 403);
  if (isConfirmation && ("run" in operation || name.endsWith("/preview"))) {
    return jsonReply({ error: "only a change can be confirmed" }, 400);
  }
  const given = JSON.parse(body);
  const params = operation.input.parse(given) as never;
  if ("run" in operation) {
    return streams.json(id, await consoleUser.use(async (client) => await operation.run(params, client, consoleUser)));
  }
  const request = { operation, params, state: given.state, consoleUser };
  // The gateway keeps an outcome, so that comes in one piece.
  return name.endsWith("/preview") ? streams.json(id, await preview(request)) : jsonReply(await confirm(request));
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
      return streams.next(task.stream);
    case "cancel":
      return streams.cancel(task.stream);
  }
}

/** Serves calls from the main thread until this thread is terminated. */
export function serveConsole(): void {
  serveCalls({ answer, failureOf: textOfFailure });
}
