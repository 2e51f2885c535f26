/** The verdict of `kaas health`, and the brokers' recent warnings. */

import type { Cluster, Health } from "../../api.ts";
import { useAccount } from "../navigation.ts";
import { useQuery } from "../server.ts";
import { count, dateTime } from "../words.ts";
import { Badge, QueryProblem, State } from "./layout.tsx";
import { Table } from "./table.tsx";

export function servingBrokers({ brokers }: Cluster): number[] {
  return brokers.flatMap(({ nodeId, state, responds }) =>
    responds && state !== "down" && state !== "stopped" ? nodeId : []
  );
}

/** Returns how many partitions have no leader that responds. */
export function unavailableIn(cluster: Cluster): number {
  const serving = servingBrokers(cluster);
  return cluster.topics.flatMap(({ leaders }) => leaders).filter((leader) => !serving.includes(leader)).length;
}

/** Shows nothing to a user who may not ask. */
export function ClusterVerdict({ cluster }: { cluster: Cluster | undefined }) {
  return useAccount().rights.includes("DescribeConfigs") ? <FetchedVerdict cluster={cluster} /> : null;
}

function FetchedVerdict({ cluster }: { cluster: Cluster | undefined }) {
  const { data, error } = useQuery("health", {});
  // A broker that hangs or dies holds the next verdict up for seconds.
  const isFailing = cluster &&
    (unavailableIn(cluster) > 0 || cluster.brokers.some((one) => one.workers > 0 && !one.responds));
  if (isFailing && !error && data?.verdict === "healthy") {
    return (
      <p class="card warn" role="status">A broker does not respond, so the health of the cluster is not known yet.</p>
    );
  }
  // An old verdict must not outlive the broker that gave it.
  return error || !data ? <QueryProblem error={error} /> : <Verdict subject="The cluster" {...data} />;
}

export function Verdict({ subject, reasons, warnings }: { subject: string } & Pick<Health, "reasons" | "warnings">) {
  const verdict = reasons.at(0)?.verdict ?? "healthy";
  return (
    <section class="card stack verdict" aria-label="Health">
      <h2>
        {subject} is <State is={verdict} />
      </h2>
      {reasons.length > 0 && <ul>{reasons.map(({ text }) => <li key={text}>{text}</li>)}</ul>}
      {warnings.length > 0 && (
        <Table
          name="recent warnings"
          rows={warnings}
          pageSize={3}
          keyOf={(one) => `${one.atMs} ${one.message}`}
          columns={[
            {
              title: "Recent warnings",
              show: (one) => (
                <details>
                  <summary>
                    {verdict === "healthy" ? <Badge>past {one.level}</Badge> : <State is={one.level} />} {one.message}
                  </summary>
                  <small>{one.details}</small>
                </details>
              ),
            },
            { title: "Reported by", value: (one) => one.nodeIds.join(", ") },
            { title: "Times", value: (one) => one.count, format: count, class: "wide" },
            { title: "Last", value: (one) => one.atMs, show: (one) => dateTime(one.atMs, 0, 19), class: "wide tight" },
          ]}
        />
      )}
    </section>
  );
}
