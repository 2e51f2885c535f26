/** Consumer groups: members, lag, and resetting offsets. */

import { useState } from "preact/hooks";
import type { Group, GroupSummary, ResetTarget } from "../../api.ts";
import { link } from "../navigation.ts";
import { Action } from "../parts/action.tsx";
import { Chart } from "../parts/chart.tsx";
import { Choice, Field } from "../parts/forms.tsx";
import { Badge, Bar, Figures, Loaded, Page, Section, State } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { count, instantOf, partitionList, seconds, sum, timeZone } from "../words.ts";

const ALL_TOPICS = "All topics";
const targets = {
  earliest: "The oldest message",
  latest: "The end",
  time: "A time",
  offset: "An offset",
  shift: "Shift by a number",
};

const explanations: Record<string, string | undefined> = {
  "slow": "Messages have waited for over 90 seconds, although the offsets move.",
  "stuck": "A consumer is connected, but an offset has not moved for over 90 seconds, although a message waits there.",
  "stopped":
    "Messages wait, and no consumer is a member or commits. A consumer that keeps crashing also looks like this.",
  "no commit": "A member has a partition with messages, and has never committed there, so its lag is unknown and not " +
    "counted. It is blocked at its first message, began at the end, or does not commit at all.",
  "out of range": "An offset lies beyond the end of its partition, so a member that starts there is reset.",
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
      {({ all, isComplete }) => (
        <>
          {!isComplete && (
            <p class="card warn" role="status">
              Some groups are missing until their broker responds, or another has taken over.
            </p>
          )}
          <Table
            name="groups"
            hasFilter
            rows={all.filter(({ topics }) => topic === undefined || topics.includes(topic))}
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
                  <Badge tone={state === "Stable" || state === "Empty" ? "plain" : "warn"}>{state}</Badge>
                ),
                class: "wide",
              },
              { title: "Protocol", value: (one) => one.type, class: "wide" },
              { title: "Topics", value: (one) => one.topics.join(", "), class: "wide clip quarter" },
              { title: "Lag", value: (one) => one.lag, format: count },
              { title: "Behind", value: (one) => one.lagSeconds, format: seconds },
              {
                title: "Progress",
                value: (one) => one.progress,
                show: (one) => one.isMeasured ? progressOf(one) : <span class="muted">not measured yet</span>,
              },
            ]}
          />
        </>
      )}
    </Loaded>
  );
}

export function GroupPage({ name }: { name: string }) {
  const answer = useQuery("group", { group: name }, 1000);
  const { data: group } = answer;
  const actions = group && (
    <>
      <Action
        label="Delete"
        subject={name}
        isDangerous
        needs={{ operation: "Delete", type: "group", name }}
        name="deleteGroup"
        input={() => ({ group: name })}
        onDone={() => location.assign(link("groups"))}
      />
      <Action
        label="Reset offsets"
        isDangerous
        needs={{ operation: "Read", type: "group", name }}
        name="resetOffsets"
        input={({ topic, partition, ...values }) => ({
          group: name,
          partitions: (topic === ALL_TOPICS ? group.topics : [topic])
            .map((topic) => ({ topic, partition: partition ? Number(partition) : null })),
          to: targetOf(values),
        })}
      >
        <ResetFields topics={group.topics} />
      </Action>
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
  const explanation = group.progress && explanations[group.progress];
  const largest = offsets.reduce((most, one) => Math.max(most, one.standing === "unread" ? 0 : one.lag ?? 0), 0);
  const nextMessage = ({ topic, partition, offset }: Group["offsets"][number]) => (
    <a href={`${link("topics", topic)}?partition=${partition}&from=offset&at=${offset ?? 0}`}>{topic}/{partition}</a>
  );
  return (
    <>
      <Figures
        of={{
          Progress: progressOf(group),
          Members: count(members.length),
          Lag: count(lag),
          Behind: seconds(lagSeconds),
          State: state,
        }}
      />
      {explanation && <p class="muted">{explanation}</p>}
      {group.blocked.length > 0 && (
        <p class="card warn">
          An <a href={link("transactions")}>open transaction</a> holds back read_committed consumers in{" "}
          {partitionList(group.blocked)}.
        </p>
      )}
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
          empty="No members. Consumers that use assign() do not join their group."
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
              show: ({ lag, standing }) =>
                standing === "unread"
                  ? "no longer read"
                  : standing === "out of range"
                  ? <State is={standing} />
                  : standing === "uncommitted"
                  ? "no commit"
                  : (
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

function targetOf({ kind, value }: Record<string, string>): ResetTarget {
  if (kind === "time") return { kind, ms: instantOf(value) };
  if (kind === "offset") return { kind, offset: Number(value) };
  return kind === "shift" ? { kind, by: Number(value) } : { kind: kind as "earliest" | "latest" };
}

function ResetFields({ topics }: { topics: string[] }) {
  const [to, setTo] = useState<ResetTarget["kind"]>("earliest");
  return (
    <>
      <Choice label="Topic" name="topic" options={[ALL_TOPICS, ...topics]} />
      <Field label="Partition" name="partition" type="number" min={0} placeholder="All" />
      <Choice label="Reset to" name="kind" options={targets} value={to} set={setTo} />
      {to === "time" && <Field label={`Time in ${timeZone}`} name="value" type="datetime-local" required />}
      {to === "offset" && <Field label="Offset" name="value" type="number" min={0} required />}
      {to === "shift" && <Field label="Shift" name="value" type="number" placeholder="-100 goes back" required />}
    </>
  );
}

function progressOf({ progress }: GroupSummary) {
  return progress === null ? "–" : <State is={progress} />;
}
