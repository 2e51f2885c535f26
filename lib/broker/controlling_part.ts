/** The part of a broker that follows the assignment and campaigns to be the controller. */
import { inOrder, type Part, polling } from "../base/lifecycle.ts";
import { errorText } from "../base/observability/logger.ts";
import type { Controller } from "../cluster/controller/controller.ts";
import { createController, type VolumeView, watchControllers } from "../cluster/controller/create_controller.ts";
import { AssignmentFollower } from "../cluster/membership/assignment_follower.ts";
import { workerOf } from "../cluster/membership/worker_ids.ts";
import { BrokerHeartbeats } from "../network/client/broker_heartbeats.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import type { LeadingPart } from "./leading_part.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import type { SessionPart } from "./session_part.ts";

/** Interval at which a worker other than the first checks whether it must read the leases. */
const WORKER_POLL_MS = 500;

/** The controller and its heartbeats. `stop` resigns as controller. */
export interface ControllingPart extends Part {
  readonly controller: Controller;
  readonly heartbeats: BrokerHeartbeats;
}

/** Creates the part. Once started, it passes every new assignment to `leadership`. */
export function controllingPart(
  { disk, clock, random, logger, dataFolder, folders, listeners }: ClusterNodeOptions,
  { membership, volume, brokers, assignment, assignmentFile: file, requests, cluster, links }: SessionPart,
  { topics, leadership }: LeadingPart,
): ControllingPart {
  const isFirstWorker = workerOf(membership.nodeId) === 0;
  const follower = new AssignmentFollower({
    disk,
    clock,
    folder: `${dataFolder}/__cluster`,
    file,
    // The controller sees its own writes. Workers after the first rely on heartbeats, to limit the total polling.
    pollsSlowly: (): boolean => controller.isActive || !isFirstWorker,
    onAssignment: (assignment) => leadership.apply(assignment),
    onProblem: (problem, error) => logger.error(problem, { error: errorText(error) }),
  });
  const heartbeats = new BrokerHeartbeats({ links, sender: membership });
  const controllers = watchControllers(volume);
  const controller = createController({
    ...volume,
    random,
    logger,
    holder: membership.name,
    address: listeners.map(({ host, port }) => `${host}:${port}`).join(),
    brokers,
    topics,
    folders,
    file,
    remembered: () => follower.latest,
    // A dedicated controller takes precedence.
    shouldYield: () => controllers.observations().some(({ alive }) => alive),
    onAssigned({ assignmentVersion }) {
      void follower.pollAgain();
      for (const id of cluster.nodeIds()) heartbeats.send(id, assignmentVersion);
    },
  });
  heartbeats.onHeartbeat = (assignmentVersion) => {
    controller.wake();
    void follower.pollAgain(assignmentVersion);
  };
  requests.onRequest = () => {
    controller.wake();
    heartbeats.send(assignment.controllerId);
  };
  const pollLeases = async () => {
    // An active controller polls the brokers itself.
    await Promise.all([controller.isActive ? undefined : brokers.observe(), controllers.observe()]).catch(
      ignoreDiskError,
    );
  };
  // Of a broker's workers, only the first campaigns.
  const parts = isFirstWorker
    ? [polling(clock, brokers.pollIntervalMs(), pollLeases), controller]
    : [pollingOnChange(volume, brokers, follower)];
  return { controller, heartbeats, ...inOrder(...parts, follower) };
}

/**
 * Reads the leases as often as they are renewed, and sooner if the assignment shows a change of brokers. The cost of
 * polling grows with the square of the number of workers.
 */
function pollingOnChange(
  { clock, durationMs }: VolumeView,
  brokers: SessionPart["brokers"],
  follower: AssignmentFollower,
): Part {
  let last = { states: "", atMs: -Infinity };
  return polling(clock, brokers.pollIntervalMs(WORKER_POLL_MS), async () => {
    const listed = follower.latest?.brokers ?? [];
    const states = listed.map(({ id, health, brokerEpoch }) => `${id} ${health} ${brokerEpoch}`).join();
    const alive = new Set(brokers.observations().filter(({ alive }) => alive).map(({ record }) => record.holder));
    const isKnown = states === last.states && listed.every(({ id, health }) => alive.has(id) === (health !== "dead"));
    if (isKnown && clock.monotonicMs() - last.atMs < durationMs / 4) return;
    last = { states, atMs: clock.monotonicMs() };
    await brokers.observe().catch(ignoreDiskError);
  });
}
