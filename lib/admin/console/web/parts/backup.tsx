/** The copy of the volume in an object store. */

import type { BackupStatus } from "../../api.ts";
import { useAccount } from "../navigation.ts";
import { change, useQuery } from "../server.ts";
import { bytes, dateTime, duration } from "../words.ts";
import { Action, Field } from "./forms.tsx";
import { Figures, Loaded, Problem, Section } from "./layout.tsx";
import { RestoredSettings, settingsOf } from "./restored_settings.tsx";
import { Table } from "./table.tsx";

function actionsOf({ id: backup }: { id: string }) {
  const restore = ({ topic, newName, settings }: Record<string, string>) =>
    change("restoreBackedUpTopic", { backup, topic, newName: newName || topic, settings: settingsOf(settings) });
  return (
    <>
      <Action label="Verify" subject={backup} run={() => change("verifyBackup", { backup })}>
        <p>This reads the whole backup, and lists any records that cannot be read back.</p>
      </Action>
      <Action label="Restore" subject={`a topic from ${backup}`} run={restore}>
        <Field label="Topic" name="topic" required />
        <Field label="New name" name="newName" placeholder="the same" />
        <RestoredSettings />
      </Action>
    </>
  );
}

function Backups({ status, mayAlter }: { status: BackupStatus; mayAlter: boolean }) {
  const { ageMs, intervalMs, backups, running, problems, neededUrls } = status;
  return (
    <>
      {problems.map((text) => <Problem key={text} error={new Error(text)} />)}
      {neededUrls.map((url) => <p key={url}>The cluster still needs {url}.</p>)}
      <Figures
        of={{
          "Behind by": ageMs === null ? <span class="bad">no backup yet</span> : duration(ageMs),
          "Interval": intervalMs === 0 ? "on request" : duration(intervalMs),
          "Now": running.join(", ") || "idle",
        }}
      />
      <Table
        name="backups"
        rows={backups.toReversed()}
        pageSize={10}
        keyOf={(one) => one.id}
        columns={[
          { title: "Taken", value: (one) => dateTime(one.takenMs) },
          { title: "ID", value: (one) => one.id, class: "wide" },
          { title: "Size", value: (one) => one.bytes, format: bytes },
          { title: "Actions", show: (one) => mayAlter && actionsOf(one), class: "actions" },
        ]}
      />
    </>
  );
}

export function BackupSection() {
  const answer = useQuery("backup", {});
  const mayAlter = useAccount().rights.includes("Alter");
  const run = answer.data?.url && mayAlter && (
    <Action label="Back up now" run={() => change("runBackup", {})}>
      <p>This uploads what has changed since the latest backup.</p>
    </Action>
  );
  return (
    <Section title="Backup" note={answer.data?.url} actions={run}>
      <Loaded answer={answer}>
        {(status) =>
          status.url === null
            ? <p class="empty">The volume has the only copy. Set backup.url on the brokers.</p>
            : <Backups status={status} mayAlter={mayAlter} />}
      </Loaded>
    </Section>
  );
}
