/** Reads partition states from the brokers' health endpoints. */

import { CommandFailure } from "../../base/command_errors.ts";

/** A partition's state on one broker. */
export interface ReportedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly state: string;
  readonly since: string;
  readonly why: string;
}

const TIMEOUT_MS = 5000;

/** Returns the states of all partitions on the broker with this health URL. @throws {CommandFailure} */
export async function partitionStates(
  url: string,
  authorization: string | null,
): Promise<readonly ReportedPartition[]> {
  const endpoint = `${url.replace(/\/$/, "")}/partitions`;
  try {
    const response = await fetch(endpoint, {
      headers: authorization ? { authorization } : {},
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    const states: unknown = await response.json();
    if (!Array.isArray(states)) throw new Error("response is not a list of partitions");
    return states as readonly ReportedPartition[];
  } catch (error) {
    throw new CommandFailure(`${endpoint.replace(/\/\/.*@/, "//")}: ${error instanceof Error ? error.message : error}`);
  }
}
