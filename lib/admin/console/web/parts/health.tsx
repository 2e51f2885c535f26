/** The verdict of `kaas health`, and the brokers' recent warnings. */

import type { Health, Reason } from "../../api.ts";
import { useAccount } from "../navigation.ts";
import { useQuery } from "../server.ts";
import { count, dateTime } from "../words.ts";
import { Badge, QueryProblem, State } from "./layout.tsx";
import { Table } from "./table.tsx";

/** The checks that only the page's own reading decides. */
const OF_THE_READING = ["partitions", "brokers"];
const WORST_FIRST = ["unavailable", "degraded", "healthy"];

/** Shows nothing to a user who may not ask. @param reasons those of the reading whose figures the page shows */
export function ClusterVerdict({ reasons }: { reasons: Reason[] | undefined }) {
  return useAccount().rights.includes("DescribeConfigs") ? <FetchedVerdict seen={reasons} /> : null;
}

/** The full check takes seconds if a broker hangs. So it only adds what the figures do not show, such as failing backups. */
function FetchedVerdict({ seen }: { seen: Reason[] | undefined }) {
  const { data, error } = useQuery("health", {});
  // An old verdict must not outlive the broker that gave it.
  const checked = error ? undefined : data;
  const others = checked?.reasons.filter(({ check }) => !OF_THE_READING.includes(check)) ?? [];
  const isNew = ({ check, verdict }: Reason) => !others.some((one) => one.check === check && one.verdict === verdict);
  const reasons = [...seen?.filter(isNew) ?? [], ...others]
    .sort((a, b) => WORST_FIRST.indexOf(a.verdict) - WORST_FIRST.indexOf(b.verdict));
  const isKnown = seen && (checked || reasons.some(({ verdict }) => verdict !== "healthy"));
  if (!isKnown) return <QueryProblem error={error} />;
  return <Verdict subject="The cluster" reasons={reasons} warnings={checked?.warnings ?? []} />;
}

export function Verdict(
  { subject, reasons, warnings }: { subject: string; reasons: Reason[]; warnings: Health["warnings"] },
) {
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
