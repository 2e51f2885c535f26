/** What topics can come back from: snapshots, and their own deletion. */

import type { DeletedTopic, Snapshot } from "../../api.ts";
import { useAccount } from "../navigation.ts";
import { Action, Choice, Field } from "../parts/forms.tsx";
import { Loaded, Page, Section } from "../parts/layout.tsx";
import { RestoredSettings, settingsOf } from "../parts/restored_settings.tsx";
import { Table } from "../parts/table.tsx";
import { change, useQuery } from "../server.ts";
import { bytes, count, counted, dateTime } from "../words.ts";

const REFRESH_MS = 5000;
const toTheSecond = (ms: number) => dateTime(ms, 0, 19);

export function SnapshotsPage() {
  const { rights } = useAccount();
  const create = ({ name, topics }: Record<string, string>) =>
    change("createSnapshot", { name: name || null, topics: topics.match(/[^\s,]+/g) });
  const action = rights.includes("Alter") && (
    <Action label="Create snapshot" isPrimary run={create}>
      <Field label="Name" name="name" placeholder="Optional" />
      <Field label="Topics" name="topics" placeholder="All, or such as orders, pay*" />
    </Action>
  );
  return (
    <Page title="Snapshots" note="Snapshots share their files with the topics, on the same volume." actions={action}>
      {rights.includes("Describe") && <Snapshots mayChange={rights.includes("Alter")} />}
      <DeletedTopics />
    </Page>
  );
}

function Snapshots({ mayChange }: { mayChange: boolean }) {
  const actions = ({ id: snapshot, name, topics }: Snapshot) =>
    mayChange && (
      <>
        <Action
          label="Clone"
          subject={`from ${name ?? snapshot}`}
          isDisabled={topics.length === 0}
          run={({ topic, newName, settings }) =>
            change("cloneTopic", { snapshot, topic, newName, settings: settingsOf(settings) })}
        >
          <Choice label="Topic" name="topic" options={topics} />
          <Field label="New name" name="newName" required />
          <RestoredSettings />
        </Action>{" "}
        <Action
          label="Delete"
          subject={name ?? snapshot}
          isDangerous
          run={() => change("deleteSnapshot", { snapshot })}
        >
          <p>Topics and clones keep their messages.</p>
        </Action>
      </>
    );
  const contentOf = ({ isOfCluster, topics }: Snapshot) =>
    isOfCluster ? "The cluster" : topics.length === 1 ? topics[0] : counted(topics.length, "topic");
  return (
    <Loaded answer={useQuery("snapshots", {}, REFRESH_MS)}>
      {(all) => (
        <Table
          name="snapshots"
          rows={all}
          pageSize={15}
          keyOf={(one) => one.id}
          columns={[
            { title: "Snapshot", value: (one) => one.name ?? one.id },
            { title: "Taken", value: (one) => toTheSecond(one.takenMs), class: "wide" },
            { title: "Kind", value: (one) => one.kind, class: "wide" },
            { title: "Content", value: contentOf, class: "wide" },
            { title: "Size", value: (one) => one.bytes, format: bytes },
            { title: "Actions", show: actions, class: "actions" },
          ]}
        />
      )}
    </Loaded>
  );
}

function DeletedTopics() {
  const { isReadOnly } = useAccount();
  const actions = ({ name: topic, topicId }: DeletedTopic) =>
    !isReadOnly && (
      <>
        <Action
          label="Undelete"
          subject={topic}
          run={({ newName, settings }) =>
            change("undeleteTopic", { topic, topicId, newName, settings: settingsOf(settings) })}
        >
          <p>
            The topic comes back with its messages, its settings and its groups' offsets. Under another name, a group's
            offsets are lost unless you have Read on the group and on that name.
          </p>
          <Field label="Name" name="newName" defaultValue={topic} required />
          <RestoredSettings />
        </Action>{" "}
        <Action label="Purge" subject={topic} isDangerous run={() => change("purgeTopic", { topic, topicId })}>
          <p>This frees the topic's space, and cannot be undone.</p>
        </Action>
      </>
    );
  return (
    <Section title="Deleted topics" note="Deleted topics are purged earlier if the volume fills up.">
      <Loaded answer={useQuery("deletedTopics", {}, REFRESH_MS)}>
        {(all) => (
          <Table
            name="deleted topics"
            rows={all}
            pageSize={15}
            keyOf={(one) => one.topicId}
            columns={[
              { title: "Topic", value: (one) => one.name },
              { title: "Deleted", value: (one) => toTheSecond(one.deletedMs), class: "wide" },
              { title: "Kept until", value: (one) => toTheSecond(one.expiresMs) },
              { title: "Partitions", value: (one) => one.partitionCount, format: count, class: "wide" },
              { title: "Actions", show: actions, class: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}
