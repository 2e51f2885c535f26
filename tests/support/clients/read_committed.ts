/** What the Java client sees of transactions. */

import { until } from "../processes/broker_process.ts";
import type { ClientProcess } from "../processes/client_process.ts";

/** Settings of a consumer that reads no record before its transaction is committed. */
export const committed = { "isolation.level": "read_committed" };

/**
 * Resolves when no transaction of a partition is without its marker any more. Markers are written after the outcome stands,
 * and the one for a group's offsets may come before those for the records.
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
