/** The verdict of `kaas health`, and the brokers' recent warnings. */

import type { Health } from "../../api.ts";
import { useAccount } from "../navigation.ts";
import { useQuery } from "../server.ts";
import { count, dateTime } from "../words.ts";
import { QueryProblem, State } from "./layout.tsx";
import { Table } from "./table.tsx";

/** Shows nothing to a user who may not ask. */
export function ClusterVerdict() {
  return useAccount().rights.includes("DescribeConfigs") ? <FetchedVerdict /> : null;
}

function FetchedVerdict() {
  const { data, error } = useQuery("health", {});
  const brokers = useQuery("cluster", {}).data?.brokers ?? [];
  // A broker that hangs holds the next verdict up for seconds.
  const isSilent = brokers.some(({ workers, responds }) => workers > 0 && !responds);
  if (isSilent && !error && data?.verdict === "healthy") return null;
  // An old verdict must not outlive the broker that gave it.
  return error || !data ? <QueryProblem error={error} /> : <Verdict subject="The cluster" {...data} />;
}

export function Verdict({ subject, reasons, warnings }: { subject: string } & Pick<Health, "reasons" | "warnings">) {
  return (
    <section class="card stack verdict" aria-label="Health">
      <h2>
        {subject} is <State is={reasons.at(0)?.verdict ?? "healthy"} />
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
                    <State is={one.level} /> {one.message}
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
