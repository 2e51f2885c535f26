/** Helpers for reading with the Java client at isolation level read_committed. */

import { until } from "../processes/broker_process.ts";
import type { ClientProcess } from "../processes/client_process.ts";

export const committed = { "isolation.level": "read_committed" };

/**
 * Waits until every transaction in a partition has its marker. Markers are written after the outcome is decided, and
 * the marker for a group's offsets may precede those for the records.
 */
export async function allEnded(reader: ClientProcess, topic: string, partition: number, config = {}): Promise<void> {
  const place = { topic, partition, at: "latest", config } as const;
  await until(
    async () => {
      const stable = await reader.start<{ offset: number }>("offset", { ...place, config: { ...config, ...committed } })
        .result;
      return stable.offset === (await reader.offset(place)).offset;
    },
    `the transactions of ${topic}-${partition} to have ended`,
    60_000,
  );
}
