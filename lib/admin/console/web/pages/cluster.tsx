/** The cluster: who leads what, what has moved, and rebalancing. */

import { useState } from "preact/hooks";
import { type Cluster, type Move, type Rates, type RebalanceParams } from "../../api.ts";
import { link, onCluster, useAccount } from "../navigation.ts";
import { Action } from "../parts/action.tsx";
import { Chart } from "../parts/chart.tsx";
import { ClusterDiagram } from "../parts/cluster_diagram.tsx";
import { Check, Choice } from "../parts/forms.tsx";
import { ClusterVerdict, Verdict } from "../parts/health.tsx";
import { Badge, Bar, Figures, Loaded, Page, Section, State } from "../parts/layout.tsx";
import { Settings } from "../parts/settings.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { byteRate, count, counted, duration, perSecond, sum, timeOfDay } from "../words.ts";

export function ClusterPage() {
  const answer = useQuery("cluster", {}, 500);
  const rebalance = (
    <Action
      label="Rebalance"
      needs={onCluster("Alter")}
      name="rebalance"
      input={({ by, release }) => rebalanceOf(by, Boolean(release))}
    >
      <Rebalance />
    </Action>
  );
  return (
    <Page title="Cluster" actions={rebalance}>
      <ClusterVerdict reasons={answer.error ? undefined : answer.data?.reasons} />
      <Loaded answer={answer}>{(cluster) => <Overview cluster={cluster} />}</Loaded>
    </Page>
  );
}

function Overview({ cluster }: { cluster: Cluster }) {
  const { brokers, topics, moves, unavailable: offline } = cluster;
  const up = brokers.filter(({ state, responds }) => responds && state !== "down" && state !== "stopped");
  const leaders = topics.flatMap(({ leaders }) => leaders);
  const total = (name: keyof Rates) =>
    brokers.every(({ rates, workers }) => rates || workers === 0) ? sum(brokers, ({ rates }) => rates?.[name]) : null;
  return (
    <>
      <Figures
        of={{
          "Brokers up": `${up.length} of ${brokers.length}`,
          "Topics": count(topics.length),
          "Partitions": count(leaders.length),
          "Unavailable": <span class={offline > 0 ? "bad" : "good"}>{count(offline)}</span>,
        }}
      />
      <ClusterDiagram cluster={cluster} />

      <Moves moves={moves} />
      <div class="columns">
        <Chart
          title="Throughput"
          sample={cluster}
          values={{ In: total("bytesIn"), Out: total("bytesOut") }}
          format={byteRate}
        />
        <Chart title="Message rate" sample={cluster} values={{ In: total("messagesIn") }} format={perSecond} />
      </div>
    </>
  );
}

/** A handover takes milliseconds and a failover seconds, so each cause has its own median. */
function summaryOf(moves: Move[]): string {
  return Array.from(Map.groupBy(moves, ({ cause }) => cause), ([cause, all]) => {
    const times = all.flatMap(({ unavailableMs }) => unavailableMs ?? []).sort((a, b) => a - b);
    const away = times.length === 0
      ? ""
      : `: unavailable for ${duration(times[times.length >> 1])} (median), at most ${duration(times.at(-1))}`;
    return `${counted(all.length, cause === "unknown" ? "other move" : cause)}${away}.`;
  }).join(" ");
}

function Moves({ moves }: { moves: Move[] }) {
  const longest = Math.max(0, ...moves.map(({ unavailableMs }) => unavailableMs ?? 0));
  return (
    <Section title="Recent moves" note={summaryOf(moves)}>
      <Table
        name="moves"
        rows={moves}
        pageSize={6}
        keyOf={(one) => `${one.topic}/${one.partition}/${one.atMs}`}
        empty="Nothing has moved yet. Start another broker on the same data folder, or drain one, and watch."
        columns={[
          { title: "Time", value: (one) => one.atMs, show: (one) => timeOfDay(one.atMs), class: "wide" },
          {
            title: "Partition",
            value: (one) => `${one.topic}/${one.partition}`,
            show: (one) => <a href={link("topics", one.topic, "partitions")}>{one.topic}/{one.partition}</a>,
          },
          { title: "Brokers", value: (one) => `${one.from} → ${one.to}` },
          {
            title: "Cause",
            value: (one) => one.cause,
            show: ({ cause }) => <Badge tone={cause === "handover" ? "plain" : "bad"}>{cause}</Badge>,
            class: "wide",
          },
          {
            title: "Unavailable",
            value: (one) => one.unavailableMs,
            show: ({ unavailableMs: ms }) => (
              <>
                {duration(ms)}
                <Bar fraction={(ms ?? 0) / longest} />
              </>
            ),
            class: "number",
          },
        ]}
      />
    </Section>
  );
}

function rebalanceOf(by: string, release: boolean): RebalanceParams {
  return { by: by as RebalanceParams["by"] || undefined, release };
}

function Rebalance() {
  const [by, setBy] = useState<"" | "count" | "load">("");
  const [release, setRelease] = useState(false);
  const plan = useQuery("planRebalance", rebalanceOf(by, release), 5000);
  return (
    <>
      <Choice
        label="Balance by"
        name="by"
        options={{ "": "The current policy", count: "Number of partitions", load: "Throughput" }}
        value={by}
        set={setBy}
      />
      <Check label="Also move partitions whose leader was chosen by hand" name="release" set={setRelease} />
      <Loaded answer={plan}>
        {({ moves, shares }) => (
          <>
            <p role="status">
              Dry run: <strong>{counted(moves.length, "move")}</strong>.
            </p>
            <Table
              name="brokers"
              rows={shares}
              keyOf={(one) => one.broker}
              columns={[
                { title: "Broker", value: (one) => `Broker ${one.broker}`, class: "tight" },
                { title: "Partitions", show: (one) => one.partitions.map(count).join(" → "), class: "number" },
                {
                  title: "Throughput",
                  show: (one) =>
                    one.bytesPerSecond.some(Boolean) ? one.bytesPerSecond.map(byteRate).join(" → ") : "nearly idle",
                },
              ]}
            />
            {moves.length > 0 && (
              <Table
                name="planned moves"
                rows={moves}
                pageSize={5}
                keyOf={(one) => one.partition}
                columns={[
                  { title: "Partition", value: (one) => one.partition },
                  {
                    title: "Brokers",
                    value: (one) => `${one.from} → ${one.to}`,
                  },
                ]}
              />
            )}
          </>
        )}
      </Loaded>
    </>
  );
}

export function BrokerPage({ nodeId }: { nodeId: string }) {
  const answer = useQuery("health", {});
  const { rights } = useAccount();
  const isOwn = (one: { nodeIds: number[] }) => one.nodeIds.some((id) => `${id}` === nodeId);
  const broker = answer.data?.brokers.find((one) => `${one.nodeId}` === nodeId);
  return (
    <Page title={`Broker ${nodeId}`} parent="Cluster" note={broker?.addresses.join(" ")}>
      <Loaded answer={answer}>
        {({ reasons, warnings }) =>
          broker === undefined ? <p class="empty">There is no such broker.</p> : (
            <>
              <Figures
                of={{
                  State: <State is={broker.state} />,
                  Version: broker.version ?? "–",
                  Uptime: duration(broker.uptimeMs),
                  Partitions: count(broker.partitions),
                  Connections: count(broker.connections),
                }}
              />
              {broker.version !== null && (
                <>
                  {!answer.error && (
                    <Verdict subject="This broker" reasons={reasons.filter(isOwn)} warnings={warnings.filter(isOwn)} />
                  )}
                  <Section title="Settings">
                    <Settings owner={{ kind: "broker", name: nodeId }} rights={rights} />
                  </Section>
                </>
              )}
            </>
          )}
      </Loaded>
    </Page>
  );
}
