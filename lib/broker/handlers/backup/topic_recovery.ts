/** The operations that list and purge deleted topics, and that make topics appear with records. */

import { CoalescedTask } from "../../../base/async/coalesced_task.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import { definitionOf } from "../../../cluster/topics/topic_registry.ts";
import { activeGroupsFor } from "../shared/hidden_names.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

type Names =
  | "ListDeletedTopics"
  | "FindCopies"
  | `${"Purge" | "Undelete" | "Clone"}Topic`
  | "TryUndelete"
  | "ImportTopics";

export function recoveryHandlers({ recovery, copies }: Broker): Handlers<Names> {
  const listings = new CoalescedTask(() => recovery.describeDeleted());
  return {
    ListDeletedTopics: async (_, { access }) =>
      (await listings.run("")).filter(({ name }) => access.sees("topic", name))
        .map((one) => ({ ...one, deletedBy: one.deletedBy ?? null, bytes: one.bytes ?? -1 })),

    FindCopies: async ({ topic }, { access }) =>
      (await copies.of(topic, (name) => access.sees("topic", name)))
        .filter(({ place }) => place !== "snapshot" || access.holds("Describe", "cluster")),

    async PurgeTopic(order, { access }) {
      const wasKept = await recovery.purge(order);
      if (wasKept) access.changed("topic purged", { topic: order.topic });
      return wasKept;
    },

    async TryUndelete(order, { access }) {
      const deleted = await recovery.findDeleted(order);
      const replaced = await recovery.inspect({ ...order, replaces: true, validateOnly: true });
      const kept = replaced ? await copies.keptByDeleted(definitionOf(replaced.topic), deleted) : [];
      return { kept, replaced, ...activeGroupsFor(access, { activeGroups: replaced?.activeGroups ?? [] }) };
    },

    async UndeleteTopic(order, { access, ...call }) {
      // Offsets under another name are new commits, for which OffsetCommit needs Read on the group and the topic.
      const movesGroup = (id: string) =>
        order.topic === order.newName ||
        (access.sees("group", id, "Read") && access.sees("topic", order.newName, "Read"));
      const undeleted = await recovery.undelete({ ...order, movesGroup }, call);
      access.changed("topic undeleted", { topic: undeleted.name, from: order.topic, replaces: order.replaces });
      return { ...undeleted, topic: undeleted.name, partitions: undeleted.partitionCount };
    },

    async CloneTopic(order, { access, ...call }) {
      const { topic: from, newName: topic, timeMs } = order;
      const problem = topicNameProblem(from);
      if (problem !== null) throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem);
      const report = await recovery.clone(order, call);
      const fields = { topic, from, snapshot: report.snapshot, timeMs };
      if (report.topicId !== null) access.changed(from === topic ? "topic restored" : "topic cloned", fields);
      const isVisible = (groupId: string) => access.sees("group", groupId);
      return {
        ...report,
        offsets: report.offsets.filter(({ groupId }) => isVisible(groupId)),
        shareGroups: report.shareGroups.filter(isVisible),
        ...activeGroupsFor(access, report),
      };
    },

    async ImportTopics({ topics }, { access }) {
      await recovery.import(topics, (topic) => access.changed("topic imported", { topic }));
      return null;
    },
  };
}
