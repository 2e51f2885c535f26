/** Broker settings for groups of all types. `group_config.ts` has the settings with which a group overrides them. */

import {
  atLeast,
  between,
  boolean,
  int,
  list,
  long,
  named,
  NO_LIMIT_INT,
  type SettingSpec,
  someOf,
  string,
} from "./setting.ts";

const unlisted = { visibility: "unlisted" } as const;

/** Declares a setting with the two settings that bound it. */
function withBounds<Type extends string, Name extends string>(
  type: Type,
  name: Name,
  [min, max]: readonly [number, number],
  spec: SettingSpec<number>,
  [minCheck, maxCheck] = [spec.check, spec.check],
) {
  const of = `bound of group.${type}.${name} and of a group's own value.`;
  return {
    [`group.${type}.${name}`]: spec,
    [`group.${type}.min.${name}`]: int(min, minCheck, `Lower ${of}`),
    [`group.${type}.max.${name}`]: int(max, maxCheck, `Upper ${of}`),
  } as Record<`group.${Type}.${"" | "min." | "max."}${Name}`, SettingSpec<number>>;
}

/** Declares the times that consumer, share and streams groups each have. */
function timesOf<Type extends string>(type: Type) {
  const assignment =
    `Minimum interval between assignments of a ${type} group, unless its topics change or a member unsubscribes. ` +
    "If unset, it holds only for groups of more than 200 members.";
  const heartbeat = `Heartbeat interval given to the members of a ${type} group.`;
  const session = `A member of a ${type} group is removed if it sends no heartbeat for this long.`;
  const dynamic = { update: "cluster-wide" } as const;
  return {
    ...withBounds(type, "assignment.interval.ms", [0, 15000], int(1000, atLeast(0), assignment, dynamic)),
    ...withBounds(type, "heartbeat.interval.ms", [5000, 15000], int(5000, atLeast(1), heartbeat)),
    ...withBounds(type, "session.timeout.ms", [45000, 60000], int(45000, atLeast(1), session)),
  };
}

/** The broker settings for groups, by name. */
export const groupBrokerSettings = named({
  ...timesOf("consumer"),
  "group.consumer.assignors": list(
    ["uniform", "range"],
    someOf("uniform", "range"),
    "Server-side assignors that consumer groups can request; the first is the default.",
  ),
  "group.consumer.max.size": int(NO_LIMIT_INT, atLeast(1), "Maximum number of members in a consumer group."),
  "group.consumer.migration.policy": string(
    "bidirectional",
    {
      wanted: "one of disabled, downgrade, upgrade, bidirectional",
      accepts: (value) => ["disabled", "downgrade", "upgrade", "bidirectional"].includes(String(value).toLowerCase()),
    },
    "In which directions a group may change between the classic and the consumer protocol while it has members.",
  ),
  "group.coordinator.rebalance.protocols": list(
    ["classic", "consumer", "streams"],
    someOf("consumer", "classic", "share", "streams"),
    "Enabled group protocols. Classic and share groups are always enabled.",
  ),
  "group.initial.rebalance.delay.ms": int(
    3000,
    null,
    "How long the first member of an empty classic group waits for others before the group's first assignment. " +
      "If unset, a lone member waits 100 ms, and members that start together are gathered until none arrives for a second.",
  ),
  "group.max.session.timeout.ms": int(
    1800000,
    null,
    "Largest session timeout a member of a classic group may request.",
  ),
  "group.max.size": int(NO_LIMIT_INT, atLeast(1), "Maximum number of members in a classic group."),
  "group.min.session.timeout.ms": int(
    6000,
    null,
    "Smallest session timeout a member of a classic group may request.",
  ),
  "errors.deadletterqueue.auto.create.topics.enable": boolean(
    false,
    "Whether the dead-letter topic of a share group is created when it is first needed.",
    { update: "cluster-wide" },
  ),
  "errors.deadletterqueue.topic.name.prefix": string(
    "dlq.",
    null,
    "Required prefix of the names of dead-letter topics.",
    {
      update: "cluster-wide",
    },
  ),
  ...timesOf("streams"),
  "group.streams.assignors": list(["sticky"], someOf("sticky"), "The task assignor of streams groups."),
  "group.streams.initial.rebalance.delay.ms": int(
    3000,
    atLeast(0),
    "How long an empty streams group waits for further members before it assigns tasks.",
  ),
  "group.streams.max.size": int(NO_LIMIT_INT, atLeast(1), "Maximum number of members in a streams group."),
  "group.streams.max.standby.replicas": int(
    2,
    atLeast(0),
    "Upper bound of group.streams.num.standby.replicas and of a group's own value.",
  ),
  "group.streams.acceptable.recovery.lag": long(
    10000,
    atLeast(0),
    "Given to members: the lag up to which a task's state counts as caught up.",
    unlisted,
  ),
  "group.streams.task.offset.interval.ms": int(
    60000,
    atLeast(1),
    "Given to members: how often they report their changelog offsets.",
    unlisted,
  ),
  "group.streams.min.task.offset.interval.ms": int(
    15000,
    atLeast(1),
    "Lower bound of group.streams.task.offset.interval.ms and of a group's own value.",
    unlisted,
  ),
  "group.streams.num.standby.replicas": int(0, atLeast(0), "Number of standby tasks for each task that has state."),
  "group.streams.rack.aware.assignment.tags": list(
    [],
    null,
    "Keys of the client tags in which a task and its standby tasks should differ.",
  ),
  ...timesOf("share"),
  ...withBounds(
    "share",
    "delivery.count.limit",
    [2, 10],
    int(5, between(2, 10), "Maximum number of delivery attempts for a record in a share group."),
    [between(2, 5), between(5, 25)],
  ),
  ...withBounds(
    "share",
    "partition.max.record.locks",
    [100, 4000],
    int(
      2000,
      between(100, 10000),
      "Maximum number of in-flight records of a share group in a partition, counted from its oldest unfinished record.",
    ),
    [between(100, 2000), between(2000, 10000)],
  ),
  ...withBounds(
    "share",
    "record.lock.duration.ms",
    [15000, 60000],
    int(30000, between(1000, 3600000), "How long a member of a share group has to acknowledge a record."),
    [between(1000, 30000), between(30000, 3600000)],
  ),
  "group.share.max.share.sessions": int(2000, atLeast(1), "Maximum number of share sessions on each worker."),
  "group.share.assignors": list(["simple"], someOf("simple"), "The assignor of share groups."),
  "group.share.max.size": int(200, between(1, 1000), "Maximum number of members in a share group."),
});
