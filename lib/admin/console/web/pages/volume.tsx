/** The shared volume: how full it is, how long the space lasts, and how fast it syncs. */

import type { Folder } from "../../api.ts";
import { msUntilFull } from "../forecast.ts";
import { useAccount } from "../navigation.ts";
import { BackupSection } from "../parts/backup.tsx";
import { Chart } from "../parts/chart.tsx";
import { ClusterVerdict } from "../parts/health.tsx";
import { Bar, Figures, Loaded, Page, Section, State } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { bytes, duration } from "../words.ts";

const DECADE_MS = 3650 * 864e5;

function when(ms: number | null): string {
  return ms === null ? "–" : ms > DECADE_MS ? "not within 10 years" : `in ${duration(ms)}`;
}

function Space({ total, free, isFull }: { total: number; free: number; isFull: boolean }) {
  const fraction = 1 - free / total;
  const topics = useQuery("topics", {}, 5000).data;
  const leftMs = topics?.every(({ rates }) => rates) ? msUntilFull(topics, free) : null;
  return (
    <>
      <Figures
        of={{
          "Used": <span class={fraction > 0.9 ? "bad" : ""}>{Math.round(100 * fraction)} %</span>,
          "Free": bytes(free),
          "Capacity": bytes(total),
          "Full": isFull ? <span class="bad">now</span> : when(leftMs),
        }}
      />
      <Bar fraction={fraction} />
      <small>
        The forecast assumes that the topics you can see are all here, and grow at their current rates until retention
        sets in.
      </small>
    </>
  );
}

function FolderSection({ folder }: { folder: Folder }) {
  const { path, totalBytes, freeBytes, brokers } = folder;
  const syncs = Object.fromEntries(brokers.map((one) => [`Broker ${one.nodeId}`, one.syncP99Ms]));
  return (
    <Section title={path}>
      {totalBytes !== null && freeBytes !== null && (
        <Space
          total={totalBytes}
          free={freeBytes}
          isFull={brokers.some(({ state }) => state === "full")}
        />
      )}
      <div class="columns">
        <Chart title="Sync time, p99" subject={path} sample={folder} format={duration} values={syncs} />
        <Chart title="Free space" subject={path} sample={folder} format={bytes} values={{ Free: freeBytes }} />
      </div>
      <Table
        name="brokers"
        rows={brokers}
        keyOf={(one) => one.nodeId}
        columns={[
          { title: "Seen from", value: (one) => `Broker ${one.nodeId}` },
          { title: "State", show: ({ state }) => <State is={state} /> },
          { title: "Waiting to be written", value: (one) => one.unwrittenBytes, format: bytes, class: "wide" },
          { title: "Median sync", value: (one) => one.syncMedianMs, format: duration },
          { title: "p99 sync", value: (one) => one.syncP99Ms, format: duration },
        ]}
      />
    </Section>
  );
}

export function VolumePage() {
  return (
    <Page title="Volume" note="A producer with acks=all waits for one sync of the volume.">
      <ClusterVerdict />
      <Loaded answer={useQuery("volume", {}, 1000)}>
        {({ folders }) => folders.map((one) => <FolderSection key={one.path} folder={one} />)}
      </Loaded>
      {useAccount().rights.includes("Describe") && <BackupSection />}
    </Page>
  );
}
