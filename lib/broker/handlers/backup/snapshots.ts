/** ListSnapshots, CreateSnapshot, DeleteSnapshot and SnapshotStep: APIs of kaas. */

import { holesIn, isListed, type Snapshot } from "../../../backup/snapshots/snapshot_store.ts";
import { CoalescedTask } from "../../../base/async/coalesced_task.ts";
import { ErrorCode, isRefusal, KafkaError } from "../../../base/errors.ts";
import {
  createSnapshotRequest,
  createSnapshotResponse,
  deleteSnapshotRequest,
  deleteSnapshotResponse,
  listSnapshotsRequest,
  listSnapshotsResponse,
  snapshotStepRequest,
  snapshotStepResponse,
} from "../../../protocol/messages/snapshots.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { refusalOfFailure } from "../../backup/snapshots/failures.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { errorFor } from "../shared/hidden_names.ts";
import { isKaasTool, jobHandler } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Each pattern is compared with each topic, also while acknowledgements are held. */
const MAX_PATTERNS = 100;

/** Leaves out the names of topics that the caller may not describe. */
export function listSnapshotsHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof listSnapshotsRequest>, InputOf<typeof listSnapshotsResponse>> {
  const listings = new CoalescedTask(() => broker.snapshots.store.list());
  return {
    request: listSnapshotsRequest,
    response: listSnapshotsResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    async handle(_request, _context, access) {
      const all = await listings.run("").catch(refusalOfFailure);
      if (isRefusal(all)) return { ...errorFor(access, all), snapshots: [] };
      return { snapshots: all.filter(isListed).map((one) => summaryOf(one, access)) };
    },
  };
}

export function createSnapshotHandler(broker: Broker) {
  return jobHandler(
    broker,
    createSnapshotRequest,
    createSnapshotResponse,
    async ({ name, topics }, access, progress) => {
      if (topics !== null && (topics.length === 0 || topics.length > MAX_PATTERNS)) {
        throw new KafkaError(ErrorCode.INVALID_REQUEST, `expected 1 to ${MAX_PATTERNS} names or prefixes of topics`);
      }
      const snapshot = await broker.snapshots.take({ kind: "manual", name, topics, progress });
      access.changed("snapshot created", { snapshot: snapshot.id });
      const holes = holesIn(snapshot, await broker.snapshots.store.partitionsOf(snapshot))
        .filter(({ topic }) => access.sees("topic", topic));
      return { ...summaryOf(snapshot, access), heldMs: snapshot.heldMs, holes };
    },
  );
}

export function deleteSnapshotHandler(broker: Broker) {
  return jobHandler(broker, deleteSnapshotRequest, deleteSnapshotResponse, async ({ snapshot }, access) => {
    const { id } = await broker.snapshots.find(snapshot);
    await broker.snapshots.store.remove(id);
    access.changed("snapshot deleted", { snapshot: id });
    return { id };
  });
}

export function snapshotStepHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof snapshotStepRequest>, InputOf<typeof snapshotStepResponse>> {
  return {
    request: snapshotStepRequest,
    response: snapshotStepResponse,
    betweenBrokers: true,
    handle: (request) => broker.snapshots.participant.step(request),
  };
}

function summaryOf({ id, name, kind, takenMs, isOfCluster, topics, bytes }: Snapshot, access: Access) {
  const visible = topics.map(({ name }) => name).filter((name) => access.sees("topic", name));
  return { id, name, kind, takenMs, isOfCluster, topics: visible, bytes };
}
