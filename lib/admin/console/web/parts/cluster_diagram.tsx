/** The brokers, and the partitions that each one leads. */

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Broker, Cluster } from "../../api.ts";
import { link, onCluster, useAccount } from "../navigation.ts";
import { byteRate, counted } from "../words.ts";
import { Action } from "./action.tsx";
import { colorOf } from "./chart.tsx";
import {} from "./forms.tsx";
import { State } from "./layout.tsx";
import { PartitionMap } from "./partition_map.ts";

const LEGEND_TOPICS = 8;

export function ClusterDiagram({ cluster: { brokers, topics } }: { cluster: Cluster }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const map = useRef<PartitionMap | null>(null);
  const [pointed, setPointed] = useState<ReturnType<PartitionMap["at"]>>(undefined);
  useLayoutEffect(() => {
    map.current ??= new PartitionMap(canvas.current!);
    // An observer also reports the initial size.
    const resizes = new ResizeObserver(() => map.current!.show(topics));
    resizes.observe(canvas.current!);
    return () => resizes.disconnect();
  }, [JSON.stringify([topics, brokers.map(({ nodeId, state }) => [nodeId, state])])]);
  useEffect(() => map.current!.highlight(pointed?.topic ?? null), [pointed?.topic]);
  const led = Map.groupBy(topics.flatMap(({ leaders }) => leaders), (leader) => leader);
  const box = (leader: number) => (
    <div
      data-leader={leader}
      onMouseMove={(event) => setPointed(map.current!.at(event))}
      onMouseLeave={() => setPointed(undefined)}
      onClick={() => pointed && location.assign(link("topics", pointed.topic))}
    />
  );
  return (
    <div class="picture">
      <div class="brokers">
        {brokers.map((broker) => (
          <article key={broker.nodeId} class={`card ${broker.state}`} aria-label={`Broker ${broker.nodeId}`}>
            <BrokerHeading broker={broker} />
            {box(broker.nodeId)}
            <div class="heading">
              <strong>{counted(led.get(broker.nodeId)?.length ?? 0, "partition")}</strong>
              {broker.rates && (
                <small>{byteRate(broker.rates.bytesIn)} in · {byteRate(broker.rates.bytesOut)} out</small>
              )}
            </div>
          </article>
        ))}
        {led.has(-1) && (
          <article class="card down" aria-label="Without a leader">
            <h2>Without a leader</h2>
            {box(-1)}
            <strong>{counted(led.get(-1)!.length, "partition")}</strong>
          </article>
        )}
      </div>
      <div class="row legend">
        <strong>Shared volume</strong>
        {topics.slice(0, LEGEND_TOPICS).map(({ name }, index) => {
          const on = () => map.current!.highlight(name);
          const off = () => map.current!.highlight(null);
          return (
            <a key={name} href={link("topics", name)} onMouseEnter={on} onFocus={on} onMouseLeave={off} onBlur={off}>
              <i style={{ background: colorOf(index) }} />
              {name}
            </a>
          );
        })}
        {topics.length > LEGEND_TOPICS && (
          <a href={link("topics")}>and {counted(topics.length - LEGEND_TOPICS, "other")}</a>
        )}
        {topics.length === 0 && <a href={link("topics")}>No topics yet</a>}
      </div>
      <canvas ref={canvas} aria-hidden="true" />
      {pointed && (
        <span class="tip" style={{ left: `${pointed.x}px`, top: `${pointed.y}px` }}>
          {pointed.topic}/{pointed.partition}
        </span>
      )}
    </div>
  );
}

function BrokerHeading({ broker }: { broker: Broker }) {
  const { nodeId, state, isDrainOrdered } = broker;
  const isAway = state === "down" || state === "stopped";
  const { rights } = useAccount();
  const title = `Broker ${nodeId}`;
  const ofBroker = { subject: `broker ${nodeId}`, needs: onCluster("Alter"), input: () => ({ nodeId }) };
  return (
    <div>
      <div class="heading">
        <div class="row">
          <h2>
            {rights.includes("DescribeConfigs") ? <a href={link("cluster", nodeId)}>{title}</a> : title}
          </h2>
          <State is={state === "up" && !broker.responds ? "not responding" : state} />
          {isAway && isDrainOrdered && <State is="drained" />}
        </div>
        {isDrainOrdered && (
          <Action label="Cancel drain" {...ofBroker} subject={`of broker ${nodeId}`} name="cancelDrain" />
        )}
        {isAway && <Action label="Forget" {...ofBroker} name="forgetBroker" />}
        {state === "up" && <Action label="Drain" {...ofBroker} name="drain" />}
      </div>
      <small class="clip">
        {broker.address}
        {broker.workers > 1 && ` · ${broker.workers} workers`}
        {broker.isController && " · controller"}
      </small>
    </div>
  );
}
