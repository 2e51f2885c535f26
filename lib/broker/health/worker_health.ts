/** One set of health checks for all workers of a broker. */

import { HANDED_OVER } from "../../base/observability/health.ts";
import type { HealthSource } from "../../base/observability/health_server.ts";
import type { OtherWorkers } from "../workers/other_workers.ts";
import type { BrokerHealth } from "./broker_health.ts";

/** Returns health checks that pass if those of all workers do. */
export function healthOfAll(first: BrokerHealth, others: OtherWorkers): HealthSource {
  const check = (name: "livez" | "readyz" | "healthz") => async () => {
    const theirs = (await others.ask("health")).map((health) => health?.[name].reasons ?? ["does not respond"]);
    const all = [first[name]().reasons, ...theirs];
    // Clients need the broker until its last worker has handed over.
    const isNeeded = all.some((reasons) => !reasons.includes(HANDED_OVER));
    const reasons = all.flatMap((own, worker) =>
      own.filter((reason) => !isNeeded || reason !== HANDED_OVER)
        .map((reason) => worker === 0 ? reason : `worker ${worker}: ${reason}`)
    );
    return { ok: reasons.length === 0, reasons };
  };
  return {
    livez: check("livez"),
    readyz: check("readyz"),
    healthz: check("healthz"),
    async details() {
      const theirs = (await others.ask("health")).map((health) => health?.details ?? null);
      const own = first.details();
      return { nodeId: own.nodeId, draining: own.draining, workers: [own, ...theirs] };
    },
    lists: {
      async "/partitions"(query) {
        const theirs = (await others.ask("partitions")).flatMap((rows) => rows ?? []);
        const topic = query.get("topic");
        return [...first.partitions(topic), ...theirs.filter((row) => topic === null || row.topic === topic)];
      },
    },
  };
}
