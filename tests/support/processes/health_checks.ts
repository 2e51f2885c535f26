/** Queries the health endpoints of a broker or controller. */

import assert from "node:assert/strict";
import { type BrokerProcess, until } from "./broker_process.ts";

export interface Answer {
  readonly status: number;
  readonly text: string;
}

/** Sends a GET request. Returns null if the port does not answer. */
export async function ask(port: number, path: string): Promise<Answer | null> {
  try {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { signal: AbortSignal.timeout(5000) });
    return { status: response.status, text: await response.text() };
  } catch {
    return null;
  }
}

/** Returns the health port that the broker logged at its latest start. */
export function healthPortOf(broker: Pick<BrokerProcess, "logs">): number {
  const port = [...broker.logs().matchAll(/"health":(\d+)/g)].at(-1)?.[1];
  assert.ok(port !== undefined, broker.logs());
  return Number(port);
}

/** Waits until a health check's answer matches. @throws an error that shows the last answer */
export async function healthSays(process: Pick<BrokerProcess, "logs">, path: string, pattern: RegExp): Promise<void> {
  let text = "";
  const matches = async () => {
    text = (await ask(healthPortOf(process), path))?.text ?? "";
    return pattern.test(text);
  };
  await until(matches, `${path} to match ${pattern}`).catch((cause) => {
    throw new Error(`the last answer of ${path} was: ${text}`, { cause });
  });
}
