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

/** @param room the free bytes above the reserve */
function Space({ total, free, room, isFull }: { total: number; free: number; room: number; isFull: boolean }) {
  const { data: topics, error } = useQuery("topics", {}, 5000);
  const leftMs = !error && topics?.every(({ rates }) => rates) ? msUntilFull(topics, room) : null;
  return (
    <>
      <Figures
        of={{
          "Room for records": <span class={room < total / 10 ? "bad" : ""}>{bytes(room)}</span>,
          "Free": bytes(free),
          "Capacity": bytes(total),
          "Producers refused": isFull ? <span class="bad">now</span> : when(leftMs),
        }}
      />
      <Bar fraction={1 - room / total} />
      <small>
        The forecast assumes that the topics you can see are all here, and grow at their current rates until retention
        sets in.
      </small>
    </>
  );
}

function FolderSection({ folder }: { folder: Folder }) {
  const { path, totalBytes, freeBytes, reserveBytes, brokers } = folder;
  const syncs = Object.fromEntries(brokers.map((one) => [`Broker ${one.nodeId}`, one.syncP99Ms]));
  return (
    <Section title={path}>
      {totalBytes !== null && freeBytes !== null && (
        <Space
          total={totalBytes}
          free={freeBytes}
          room={Math.max(0, freeBytes - reserveBytes)}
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
  const answer = useQuery("volume", {}, 1000);
  return (
    <Page title="Volume" note="A producer with acks=all waits for one sync of the volume.">
      <ClusterVerdict reasons={answer.error ? undefined : answer.data?.reasons} />
      <Loaded answer={answer}>
        {({ folders }) => folders.map((one) => <FolderSection key={one.path} folder={one} />)}
      </Loaded>
      {useAccount().rights.includes("Describe") && <BackupSection />}
    </Page>
  );
}
