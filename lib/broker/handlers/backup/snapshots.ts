/** The operations on snapshots. */

import { holesIn, isListed, type Snapshot } from "../../../backup/snapshots/snapshot_store.ts";
import { CoalescedTask } from "../../../base/async/coalesced_task.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Each pattern is compared with each topic, also while acknowledgements are held. */
const MAX_PATTERNS = 100;

export function snapshotHandlers(
  { snapshots }: Broker,
): Handlers<"ListSnapshots" | "CreateSnapshot" | "DeleteSnapshot"> {
  const listings = new CoalescedTask(() => snapshots.store.list());
  return {
    ListSnapshots: async (_, { access }) =>
      (await listings.run("")).filter(isListed).map((one) => summaryOf(one, access)),

    async CreateSnapshot({ name, topics }, { access, progress }) {
      if (topics !== null && (topics.length === 0 || topics.length > MAX_PATTERNS)) {
        throw new KafkaError(ErrorCode.INVALID_REQUEST, `expected 1 to ${MAX_PATTERNS} names or prefixes of topics`);
      }
      const snapshot = await snapshots.take({ kind: "manual", name, topics, progress });
      access.changed("snapshot created", { snapshot: snapshot.id });
      const holes = holesIn(snapshot, await snapshots.store.partitionsOf(snapshot))
        .filter(({ topic }) => access.sees("topic", topic));
      return { ...summaryOf(snapshot, access), holes };
    },

    async DeleteSnapshot(order, { access }) {
      const { id } = await snapshots.find(order.id);
      await snapshots.store.remove(id);
      access.changed("snapshot deleted", { snapshot: id });
      return { id };
    },
  };
}

/** Leaves out the names of topics that the caller may not describe. */
function summaryOf(snapshot: Snapshot, access: Access): Omit<Snapshot, "topics"> & { topics: string[] } {
  return { ...snapshot, topics: snapshot.topics.map(({ name }) => name).filter((name) => access.sees("topic", name)) };
}
