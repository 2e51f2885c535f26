/** The list of topics, and one topic. */

import { useState } from "preact/hooks";
import type { Topic } from "../../api.ts";
import { link, useAccount } from "../navigation.ts";
import { Action, PageBasis } from "../parts/action.tsx";
import { Check, Choice, Field, OtherSettings, parseKeyValueLines, settingsOf } from "../parts/forms.tsx";
import { Badge, Figures, Loaded, Page } from "../parts/layout.tsx";
import { Settings } from "../parts/settings.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { byteRate, bytes, count, perSecond, retention } from "../words.ts";
import { Acls } from "./access.tsx";
import { GroupList } from "./groups.tsx";
import { Messages } from "./messages.tsx";

const COUNTS_OFFSETS = "Messages are counted by offsets, which include transaction markers and removed messages.";

const retentions: Record<string, Record<string, string>> = {
  "The brokers' default": {},
  "1 hour": { "retention.ms": "3600000" },
  "1 day": { "retention.ms": "86400000" },
  "30 days": { "retention.ms": "2592000000" },
  "Everything": { "retention.ms": "-1" },
  "The latest value of each key": { "cleanup.policy": "compact" },
};

function creationOf({ topic, partitions, keep, settings }: Record<string, string>) {
  const others = settingsOf(settings);
  const repeated = Object.keys(retentions[keep]).find((name) => Object.hasOwn(others, name));
  if (repeated) throw new Error(`${repeated} is set by “Keep” too.`);
  return { topic, partitions: optional(partitions), settings: { ...retentions[keep], ...others } };
}

function optional(text: string): number | undefined {
  return text === "" ? undefined : Number(text);
}

export function TopicsPage() {
  const [showsInternal, setShowsInternal] = useState(false);
  const actions = (
    <Action
      label="Create topic"
      isPrimary
      needs={{ operation: "Create", type: "topic" }}
      name="createTopic"
      input={creationOf}
      onDone={({ topic }) => location.assign(link("topics", topic))}
    >
      <Field label="Name" name="topic" required />
      <Field label="Partitions" name="partitions" type="number" min={1} placeholder="The brokers' default" />
      <Choice label="Keep" name="keep" options={Object.keys(retentions)} />
      <OtherSettings />
    </Action>
  );
  return (
    <Page title="Topics" note={COUNTS_OFFSETS} actions={actions}>
      <Loaded answer={useQuery("topics", {})}>
        {(topics) => (
          <Table
            name="topics"
            hasFilter
            tools={<Check label="Show internal" set={setShowsInternal} />}
            rows={topics.filter(({ isInternal }) => showsInternal || !isInternal)}
            keyOf={(one) => one.name}
            columns={[
              {
                title: "Topic",
                value: (one) => one.name,
                show: ({ name }) => <a href={link("topics", name)}>{name}</a>,
              },
              { title: "Partitions", value: (one) => one.partitionCount, format: count },
              { title: "Size", value: (one) => one.bytes, format: bytes },
              { title: "Messages", value: (one) => one.messages, format: count },
              { title: "Rate", value: (one) => one.rates?.messagesIn, format: perSecond, class: "wide" },
              { title: "In", value: (one) => one.rates?.bytesIn, format: byteRate, class: "wide" },
              { title: "Out", value: (one) => one.rates?.bytesOut, format: byteRate, class: "wide" },
              { title: "Retention", show: retention, class: "wide muted" },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

export function TopicPage({ name, tab }: { name: string; tab: string }) {
  const answer = useQuery("topic", { topic: name });
  const { data } = answer;
  const seesAcls = useAccount().rights.includes("Describe");
  /** The query of the last search, which waits while another tab is open. */
  const [search, setSearch] = useState("");
  const page = (
    <Page
      title={name}
      parent="Topics"
      note={data?.retention && retention(data)}
      actions={data && !data.isInternal && <TopicActions topic={data} />}
    >
      <Loaded answer={answer}>
        {(topic) => (
          <>
            <Figures
              of={{
                "Partitions": count(topic.partitionCount),
                "Size": bytes(topic.bytes),
                "Messages (offsets)": count(topic.messages),
                "Rate": perSecond(topic.rates?.messagesIn),
                "In": byteRate(topic.rates?.bytesIn),
                "Out": byteRate(topic.rates?.bytesOut),
              }}
            />
            <nav class="tabs" aria-label="Topic">
              {["Messages", "Partitions", "Consumers", "Settings", ...seesAcls ? ["ACLs"] : []].map((title) => (
                <a
                  key={title}
                  href={link("topics", name, title.toLowerCase()) + (title === "Messages" ? search : "")}
                  aria-current={tab === title.toLowerCase() && "page"}
                >
                  {title}
                </a>
              ))}
            </nav>
            {tab === "messages" && (topic.rights.includes("Read")
              ? <Messages topic={topic} onSearch={setSearch} />
              : <p class="empty">You may not read this topic.</p>)}
            {tab === "partitions" && <Partitions topic={topic} />}
            {tab === "consumers" && <GroupList topic={name} />}
            {tab === "acls" && <Acls topic={name} />}
            {tab === "settings" && <Settings owner={{ kind: "topic", name }} rights={topic.rights} />}
          </>
        )}
      </Loaded>
    </Page>
  );
  return <PageBasis.Provider value={data?.basis ?? []}>{page}</PageBasis.Provider>;
}

function TopicActions({ topic: { name: topic, rights, partitionCount } }: { topic: Topic }) {
  const cutsOf = ({ partition, before }: Record<string, string>) => ({
    cuts: [{ topic, partition: optional(partition) ?? null, offset: optional(before) ?? -1 }],
  });
  const recordOf = ({ key, value, headers, partition, tombstone }: Record<string, string>) => ({
    topic,
    partition: optional(partition),
    key: key || null,
    value: tombstone ? null : value,
    headers: parseKeyValueLines(headers),
  });
  return (
    <>
      {rights.includes("Delete") && (
        <Action
          label="Delete"
          subject={topic}
          isDangerous
          name="deleteTopic"
          input={() => ({ topic })}
          typedName={topic}
          onDone={() => location.assign(link("topics"))}
        />
      )}
      {rights.includes("Delete") && (
        <Action label="Delete messages" isDangerous name="deleteRecords" input={cutsOf} typedName={topic}>
          <p>The topic stays. Only a snapshot or a backup can bring the messages back.</p>
          <Field label="Partition" name="partition" type="number" min={0} placeholder="All" />
          <Field label="Before offset" name="before" type="number" min={0} placeholder="The end" />
        </Action>
      )}
      {rights.includes("Alter") && (
        <Action
          label="Add partitions"
          name="addPartitions"
          input={({ total }) => ({ topic, partitions: Number(total) })}
        >
          <Field
            label="New total"
            name="total"
            type="number"
            min={partitionCount + 1}
            defaultValue={`${partitionCount + 1}`}
            required
          />
        </Action>
      )}
      {rights.includes("Write") && (
        <Action label="Produce" subject="a message" isPrimary name="produce" input={recordOf}>
          <Field label="Key" name="key" placeholder="None" />
          <Field label="Value" name="value" rows={6} />
          <Check label="Send a tombstone instead" name="tombstone" />
          <Field label="Headers" name="headers" rows={2} placeholder="name=value, one per line" />
          <Field label="Partition" name="partition" type="number" min={0} placeholder="By key" />
        </Action>
      )}
    </>
  );
}

/** Asks only for the offsets that are shown, because a broker opens a partition to answer. */
function Partitions({ topic }: { topic: Topic }) {
  const [partitions, setPartitions] = useState<number[]>([]);
  const { data, error } = useQuery("offsets", { topic: topic.name, partitions });
  const rangeOf = (row: { partition: number }) =>
    error ? undefined : data?.find(({ partition }) => partition === row.partition);
  return (
    <Table
      name="partitions"
      rows={topic.partitions}
      keyOf={(one) => one.partition}
      onShow={(rows) => setPartitions(rows.map((one) => one.partition))}
      columns={[
        {
          title: "Partition",
          value: (one) => one.partition,
          show: ({ partition }) => (
            <a href={`${link("topics", topic.name)}?partition=${partition}`}>{topic.name}/{partition}</a>
          ),
        },
        {
          title: "Leader",
          value: (one) => one.leader,
          show: ({ leader }) => leader < 0 ? <Badge tone="bad">none</Badge> : `Broker ${leader}`,
        },
        { title: "Replicas", value: (one) => one.replicas.join(", "), class: "wide" },
        { title: "Epoch", value: (one) => one.epoch, format: count, class: "wide" },
        { title: "Start", show: (one) => count(rangeOf(one)?.start), class: "number wide" },
        { title: "End", show: (one) => count(rangeOf(one)?.end), class: "number" },
        { title: "Size", value: (one) => one.bytes, format: bytes },
      ]}
    />
  );
}
