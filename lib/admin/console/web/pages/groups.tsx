/** Consumer groups: members, lag, and resetting offsets. */

import { useState } from "preact/hooks";
import type { Group, Reset, ResetTarget } from "../../api.ts";
import { link, useAccount } from "../navigation.ts";
import { Chart } from "../parts/chart.tsx";
import { Action, Choice, DialogButton, Field, Form } from "../parts/forms.tsx";
import { Badge, Bar, Figures, Loaded, Page, Section } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { change, useQuery } from "../server.ts";
import { count, counted, partitionList, seconds, sum } from "../words.ts";

const ALL_TOPICS = "All topics";
const targets = {
  earliest: "The oldest message",
  latest: "The end",
  time: "A time",
  offset: "An offset",
  shift: "Shift by a number",
};

export function GroupsPage() {
  return (
    <Page title="Groups">
      <GroupList />
    </Page>
  );
}

/** Lists all groups, or those with offsets in `topic`. */
export function GroupList({ topic }: { topic?: string }) {
  return (
    <Loaded answer={useQuery("groups", {})}>
      {(groups) => (
        <Table
          name="groups"
          hasFilter
          rows={groups.filter(({ topics }) => topic === undefined || topics.includes(topic))}
          keyOf={(one) => one.name}
          empty="No groups. They appear when consumers join or commit offsets."
          columns={[
            {
              title: "Group",
              value: (one) => one.name,
              show: ({ name }) => <a href={link("groups", name)}>{name || "(no name)"}</a>,
            },
            {
              title: "State",
              value: (one) => one.state,
              show: ({ state }) => (
                <Badge tone={state === "Stable" ? "good" : state === "Empty" ? "plain" : "warn"}>{state}</Badge>
              ),
            },
            { title: "Protocol", value: (one) => one.type, class: "wide" },
            { title: "Topics", value: (one) => one.topics.join(", "), class: "wide clip quarter" },
            { title: "Lag", value: (one) => one.lag, format: count },
            { title: "Behind", value: (one) => one.lagSeconds, format: seconds },
          ]}
        />
      )}
    </Loaded>
  );
}

export function GroupPage({ name }: { name: string }) {
  const answer = useQuery("group", { group: name }, 1000);
  const remove = async () => {
    await change("deleteGroup", { group: name });
    location.assign(link("groups"));
  };
  const actions = !useAccount().isReadOnly && answer.data && (
    <>
      <Action label="Delete" subject={name} isDangerous run={remove}>
        <p>This deletes the group and its committed offsets. It cannot be undone.</p>
      </Action>
      <DialogButton label="Reset offsets">
        <ResetForm group={answer.data} />
      </DialogButton>
    </>
  );
  return (
    <Page title={name} parent="Groups" actions={actions}>
      <Loaded answer={answer}>{(group) => <GroupDetails group={group} />}</Loaded>
    </Page>
  );
}

const taskColumns = ([["Active tasks", "active"], ["Standby tasks", "standby"]] as const).map(([title, role]) => ({
  title,
  value: ({ tasks }: Group["members"][number]) => tasks?.[role].join(", ") ?? "",
}));

function GroupDetails({ group }: { group: Group }) {
  const { name, state, members, offsets, lag, lagSeconds } = group;
  const history = useQuery("lagHistory", { group: name }, 20_000).data;
  const largest = offsets.reduce((most, one) => Math.max(most, one.lag ?? 0), 0);
  const nextMessage = ({ topic, partition, offset }: Group["offsets"][number]) => (
    <a href={`${link("topics", topic)}?partition=${partition}&from=offset&at=${offset ?? 0}`}>{topic}/{partition}</a>
  );
  return (
    <>
      <Figures of={{ State: state, Members: count(members.length), Lag: count(lag), Behind: seconds(lagSeconds) }} />
      <div class="columns">
        <Chart
          title="Lag in messages"
          subject={name}
          sample={group}
          values={{ Lag: lag }}
          earlier={history?.map((one) => [one.atMs / 1000, one.lag])}
          format={count}
        />
        <Chart
          title="Lag in time"
          subject={name}
          sample={group}
          values={{ Behind: lagSeconds }}
          earlier={history?.map((one) => [one.atMs / 1000, one.lagSeconds])}
          format={seconds}
        />
      </div>
      {group.type === "share" && <Queue group={group} />}
      <Section title="Members">
        <Table
          name="members"
          rows={members}
          pageSize={10}
          keyOf={(one) => one.memberId}
          columns={[
            {
              title: "Client",
              value: (one) => one.clientId,
              show: (one) => (
                <>
                  {one.clientId}
                  <small class="wide">{one.memberId}</small>
                </>
              ),
            },
            { title: "Host", value: (one) => one.host },
            { title: "Partitions", value: (one) => partitionList(one.partitions) },
            ...group.type === "streams" ? taskColumns : [],
          ]}
        />
      </Section>
      <Section title="Offsets" note="Open a partition to see the message that the group reads next.">
        <Table
          name="offsets"
          rows={offsets}
          keyOf={(one) => `${one.topic}/${one.partition}`}
          columns={[
            { title: "Partition", value: (one) => `${one.topic}/${one.partition}`, show: nextMessage },
            {
              title: group.type === "share" ? "Start" : "Committed",
              show: ({ offset }) => offset && BigInt(offset).toLocaleString("en"),
              class: "number",
            },
            { title: "End", value: (one) => one.end, format: count, class: "wide" },
            {
              title: "Lag",
              value: (one) => one.lag,
              show: ({ lag }) => (
                <>
                  {count(lag)}
                  <Bar fraction={(lag ?? 0) / largest} />
                </>
              ),
              class: "number",
            },
            { title: "Behind", value: (one) => one.lagSeconds, format: seconds },
          ]}
        />
      </Section>
    </>
  );
}

/** What a share group has not finished, and who works on it. */
function Queue({ group: { offsets, members } }: { group: Group }) {
  const total = (part: "waiting" | "locked" | "delayed" | "deadLetters") =>
    count(sum(offsets, ({ backlog }) => backlog?.[part] ?? 0));
  const clients = new Map(members.map(({ memberId, clientId, host }) => [memberId, `${clientId} on ${host}`]));
  const locks = offsets.flatMap(({ topic, partition, backlog }) =>
    backlog?.locks.map((lock) => ({ ...lock, partition: `${topic}/${partition}` })) ?? []
  );
  return (
    <Section title="Queue">
      <Figures
        of={{
          Waiting: total("waiting"),
          Locked: total("locked"),
          Delayed: total("delayed"),
          "Unwritten dead letters": total("deadLetters"),
        }}
      />
      <Table
        name="locks"
        rows={locks}
        pageSize={10}
        keyOf={(one) => `${one.partition} ${one.memberId}`}
        empty="No member holds a lock."
        columns={[
          {
            title: "Locked by",
            value: (one) => one.memberId,
            show: ({ memberId }) => (
              <>
                {clients.get(memberId) ?? "A former member"}
                <small class="wide">{memberId}</small>
              </>
            ),
          },
          { title: "Partition", value: (one) => one.partition },
          { title: "Messages", value: (one) => one.count, format: count },
        ]}
      />
    </Section>
  );
}

/** Commits exactly the offsets that the preview shows. */
function ResetForm({ group: { name: group, topics, members } }: { group: Group }) {
  const [topic, setTopic] = useState(ALL_TOPICS);
  const [{ to, value }, setTarget] = useState({ to: "earliest" as ResetTarget, value: 0 });
  const plan = useQuery("planReset", { group, topics: topic === ALL_TOPICS ? topics : [topic], to, value }, 60_000);
  const shift = ({ currentOffset, newOffset }: Reset) => newOffset - (currentOffset ?? newOffset);
  const set = (text: string) => setTarget({ to, value: (to === "time" ? Date.parse(text) : parseInt(text)) || 0 });
  return (
    <Form
      submit="Reset offsets"
      isDangerous
      isDisabled={!plan.data || members.length > 0}
      run={() => change("resetOffsets", { group, offsets: plan.data! })}
    >
      <Choice label="Topic" options={[ALL_TOPICS, ...topics]} value={topic} set={setTopic} />
      <Choice label="Reset to" options={targets} value={to} set={(to) => setTarget({ to, value: 0 })} />
      {to === "time" && <Field label="Time" type="datetime-local" required set={set} />}
      {to === "offset" && <Field label="Offset" type="number" min={0} required set={set} />}
      {to === "shift" && <Field label="Shift" type="number" placeholder="-100 goes back" required set={set} />}
      <Loaded answer={plan}>
        {(resets) => (
          <>
            <p role="status">
              The group would read <strong>{counted(sum(resets, (one) => Math.max(0, -shift(one))), "message")}</strong>
              {" "}
              again, and skip <strong>{count(sum(resets, (one) => Math.max(0, shift(one))))}</strong>.
            </p>
            <Table
              name="new offsets"
              rows={resets}
              pageSize={6}
              keyOf={(one) => `${one.topic}/${one.partition}`}
              columns={[
                { title: "Partition", value: (one) => `${one.topic}/${one.partition}` },
                { title: "Now", value: (one) => one.currentOffset, format: count },
                { title: "After", value: (one) => one.newOffset, format: count },
                { title: "Change", value: shift, format: count },
              ]}
            />
          </>
        )}
      </Loaded>
      {members.length > 0 && <p class="problem">Stop the group's members first, or they would undo the reset.</p>}
    </Form>
  );
}
