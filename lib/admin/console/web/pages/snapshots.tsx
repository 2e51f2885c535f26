/** What topics can come back from: snapshots, and their own deletion. */

import type { DeletedTopic, Snapshot } from "../../recovery_api.ts";
import { onCluster, useAccount } from "../navigation.ts";
import { Action } from "../parts/action.tsx";
import { Check, Choice, Field, OtherSettings, settingsOf } from "../parts/forms.tsx";
import { Loaded, Page, Section } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { bytes, count, counted, dateTime } from "../words.ts";

const REFRESH_MS = 5000;
const toTheSecond = (ms: number) => dateTime(ms, 0, 19);

export function SnapshotsPage() {
  const { rights } = useAccount();
  const action = (
    <Action
      label="Create snapshot"
      isPrimary
      needs={onCluster("Alter")}
      name="createSnapshot"
      input={({ name, topics }) => ({
        name: name || null,
        topics: topics.trim() === "" ? null : topics.match(/[^\s,]+/g) ?? [topics],
      })}
    >
      <Field label="Name" name="name" placeholder="Optional" />
      <Field label="Topics" name="topics" placeholder="All, or such as orders, pay*" />
    </Action>
  );
  return (
    <Page title="Snapshots" note="Snapshots share their files with the topics, on the same volume." actions={action}>
      {rights.includes("Describe") && <Snapshots />}
      <DeletedTopics />
    </Page>
  );
}

function Snapshots() {
  const actions = ({ id: snapshot, name, topics }: Snapshot) => (
    <>
      {topics.length > 0 && (
        <Action
          label="Clone"
          subject={`from ${name ?? snapshot}`}
          needs={onCluster("Alter")}
          name="cloneTopic"
          input={({ topic, newName, settings }) => ({ snapshot, topic, newName, settings: settingsOf(settings) })}
        >
          <Choice label="Topic" name="topic" options={topics} />
          <Field label="New name" name="newName" required />
          <OtherSettings />
        </Action>
      )} {topics.length > 0 && (
        <Action
          label="Restore"
          subject={`from ${name ?? snapshot}`}
          isDangerous
          needs={onCluster("Alter")}
          name="restoreTopic"
          input={({ topic }) => ({ snapshot, topic })}
        >
          <Choice label="Topic" name="topic" options={topics} />
        </Action>
      )}{" "}
      <Action
        label="Delete"
        subject={name ?? snapshot}
        isDangerous
        needs={onCluster("Alter")}
        name="deleteSnapshot"
        input={() => ({ snapshot })}
      />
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
            { title: "Size", value: (one) => one.bytes, format: bytes, class: "wide" },
            { title: "Actions", show: actions, class: "actions" },
          ]}
        />
      )}
    </Loaded>
  );
}

function DeletedTopics() {
  const actions = ({ name: topic, topicId }: DeletedTopic) => {
    const needs = { operation: "Delete", type: "topic", name: topic } as const;
    return (
      <>
        <Action
          label="Undelete"
          subject={topic}
          needs={needs}
          name="undeleteTopic"
          input={({ newName, replace, settings }) => ({
            topic,
            topicId,
            newName,
            replaces: Boolean(replace),
            settings: settingsOf(settings),
          })}
        >
          <Field label="Name" name="newName" defaultValue={topic} required />
          <Check label="Delete the topic that has this name now (--replace)" name="replace" />
          <OtherSettings />
        </Action>{" "}
        <Action
          label="Purge"
          subject={topic}
          isDangerous
          needs={needs}
          name="purgeTopic"
          input={() => ({ topic, topicId })}
        />
      </>
    );
  };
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
              { title: "Deleted by", value: (one) => one.deletedBy ?? "–", class: "wide" },
              ...all.some((one) => one.bytes >= 0)
                ? [{
                  title: "Size at least",
                  value: (one: DeletedTopic) => one.bytes < 0 ? null : one.bytes,
                  format: bytes,
                }]
                : [],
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
