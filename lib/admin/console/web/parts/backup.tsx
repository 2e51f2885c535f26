/** The copy of the volume in an object store. */

import type { BackupStatus } from "../../recovery_api.ts";
import { onCluster } from "../navigation.ts";
import { useQuery } from "../server.ts";
import { bytes, dateTime, duration } from "../words.ts";
import { Action } from "./action.tsx";
import { Check, Choice, Field, OtherSettings, settingsOf } from "./forms.tsx";
import { Figures, Loaded, Problem, Section } from "./layout.tsx";
import { Table } from "./table.tsx";

const LOSS = "(--accept-data-loss)";

function BackupActions({ backups }: BackupStatus) {
  const needs = onCluster("Alter");
  const bases = backups.toReversed().map(({ id, takenMs }) => [id, `The base backup of ${dateTime(takenMs, 0, 19)}`]);
  const which = (
    <Choice<string> label="Backup" name="backup" options={{ "": "The latest state", ...Object.fromEntries(bases) }} />
  );
  return (
    <>
      <Action label="Verify" needs={needs} name="verifyBackup" input={({ backup }) => ({ backup: backup || null })}>
        <p>This reads the whole backup, and lists any records that cannot be read back.</p>
        {which}
      </Action>
      <Action
        label="Restore a topic"
        isDangerous
        needs={needs}
        name="restoreBackedUpTopic"
        input={({ backup, topic, newName, settings, earlier, loss }) => ({
          backup: backup || null,
          topic,
          newName: newName || topic,
          settings: settingsOf(settings),
          isEarlier: Boolean(earlier),
          acceptsLosses: Boolean(loss),
        })}
      >
        <Field label="Topic" name="topic" required />
        <Field label="New name" name="newName" placeholder="the same" />
        {which}
        <Check label="The earlier topic of this name, which was deleted" name="earlier" />
        <OtherSettings />
        <Check label={`Continue without missing data ${LOSS}`} name="loss" />
      </Action>
      <Action
        label="Back up now"
        needs={needs}
        name="runBackup"
        input={({ loss }) => ({ acceptsLosses: Boolean(loss) })}
      >
        <p>This uploads what has changed since the latest backup.</p>
        <Check label={`Give up what the volume has lost ${LOSS}`} name="loss" />
      </Action>
    </>
  );
}

function Backups({ status }: { status: BackupStatus }) {
  const { ageMs, intervalMs, backups, running, problems, notes, neededUrls } = status;
  return (
    <>
      {problems.map((text) => <Problem key={text} error={new Error(text)} />)}
      {notes.map((text) => <p key={text} class="muted">{text}</p>)}
      {neededUrls.map((url) => <p key={url}>The cluster still needs {url}.</p>)}
      <Figures
        of={{
          "Behind by": ageMs === null ? <span class="bad">no backup yet</span> : duration(ageMs),
          "Interval": intervalMs === 0 ? "on request" : duration(intervalMs),
          "Backup task": running.join(", ") || "none",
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
        ]}
      />
    </>
  );
}

export function BackupSection() {
  const answer = useQuery("backup", {});
  const actions = answer.data?.url && <BackupActions {...answer.data} />;
  return (
    <Section title="Backup" note={answer.data?.url} actions={actions}>
      <Loaded answer={answer}>
        {(status) =>
          status.url === null
            ? <p class="empty">The volume has the only copy. Set backup.url on the brokers.</p>
            : <Backups status={status} />}
      </Loaded>
    </Section>
  );
}
