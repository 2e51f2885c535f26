/** The part of a broker that follows the assignment and campaigns to be the controller. */
import { inOrder, type Part, polling } from "../base/lifecycle.ts";
import { errorText } from "../base/observability/logger.ts";
import type { Controller } from "../cluster/controller/controller.ts";
import { createController, watchControllers } from "../cluster/controller/create_controller.ts";
import { AssignmentFollower } from "../cluster/membership/assignment_follower.ts";
import { workerOf } from "../cluster/membership/worker_ids.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import type { LeadingPart } from "./leading_part.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import type { SessionPart } from "./session_part.ts";
import type { Assignment } from "../cluster/membership/assignment.ts";

/** The controller. `stop` resigns as controller. */
export interface ControllingPart extends Part {
  readonly controller: Controller;
}

/** Creates the part. Once started, it passes every new assignment to `leadership`. */
export function controllingPart(
  { disk, clock, random, logger, dataFolder, folders, listeners }: ClusterNodeOptions,
  { membership, volume, brokers, assignment, assignmentFile: file, heartbeats }: SessionPart,
  { topics, leadership }: LeadingPart,
): ControllingPart {
  const isFirstWorker = workerOf(membership.nodeId) === 0;
  const isInformed = (): boolean => controller.isActive || heartbeats.hearsController;
  /** Whether this broker has seen the leases since it last heard a controller. */
  let isWatching = false;
  const follower = new AssignmentFollower({
    disk,
    clock,
    folder: `${dataFolder}/__cluster`,
    file,
    isInformed,
    onAssignment(assignment) {
      leadership.apply(assignment);
      followSessions(brokers, assignment).catch(ignoreDiskError);
    },
    onProblem: (problem, error) => logger.error(problem, { error: errorText(error) }),
  });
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
    heartbeats,
    shouldCampaign: () => isWatching,
    onAssigned: (assignment) => follower.accept(assignment),
  });
  heartbeats.onAssignment = (version) => void follower.pollAgain(version);
  membership.announce = () => {
    heartbeats.announceRecord(assignment.controllerId);
    return isInformed();
  };
  const pollLeases = async () => {
    if (controller.isActive) return await controllers.observe();
    if (heartbeats.hearsController) {
      isWatching = false;
      return await followSessions(brokers, follower.latest);
    }
    // The next controller finds the record on the volume.
    void membership.store();
    await Promise.all([brokers.observe(), isFirstWorker && controllers.observe()]);
    if (!isWatching) controller.wake();
    isWatching = true;
  };
  const parts = inOrder(
    polling(clock, brokers.pollIntervalMs(), () => pollLeases().catch(ignoreDiskError)),
    // Of a broker's workers, only the first campaigns.
    ...isFirstWorker ? [controller] : [],
    { start: () => void membership.announce(), stop() {} },
    follower,
  );
  return { controller, ...parts };
}

/** Adopts the controller's view of who is alive. Reads the leases only for sessions that are news. @throws {DiskError} */
async function followSessions(brokers: SessionPart["brokers"], assignment: Assignment | null): Promise<void> {
  const observed = new Map(brokers.observations().map((one) => [one.record.holder, one]));
  const sessions = assignment?.brokers ?? [];
  const hasNews = sessions.some(({ id, health, brokerEpoch = 0 }) => {
    const known = observed.get(id);
    if (known === undefined) return health !== "dead";
    return known.record.epoch < brokerEpoch ||
      (known.record.epoch === brokerEpoch && known.alive === (health === "dead"));
  });
  if (hasNews) await brokers.observe();
  for (const { id, health, brokerEpoch = 0 } of sessions) if (health === "dead") brokers.markExpired(id, brokerEpoch);
}
