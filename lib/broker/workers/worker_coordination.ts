/** Makes the workers of a broker start and stop together, and keep to one limit of open files. */

import type { Clock } from "../../base/clock.ts";
import { type Component, inOrder, polling } from "../../base/lifecycle.ts";
import type { EmbeddedController } from "../../cluster/controller/embedded_controller.ts";
import type { Descriptors } from "../../volume/isolation/descriptors.ts";
import type { ControlledShutdown } from "../partitions/leadership/controlled_shutdown.ts";
import type { OtherWorkers } from "./other_workers.ts";

const DESCRIPTOR_POLL_MS = 500;

export interface WorkerCoordinationOptions {
  readonly clock: Clock;
  readonly descriptors: Descriptors;
  readonly controller: EmbeddedController;
  readonly shutdown: ControlledShutdown;
  /** Set for the first worker only. */
  readonly others?: OtherWorkers;
}

/** Starting waits until the other workers serve. Stopping begins their shutdown, and does not wait for it. */
export function workerCoordination(
  { clock, descriptors, controller, shutdown, others }: WorkerCoordinationOptions,
): Component {
  return inOrder(polling(clock, DESCRIPTOR_POLL_MS, () => descriptors.followWorkers()), {
    start: () => others?.started(),
    stop() {
      // The controller would otherwise move partitions from stopped workers to workers that are about to stop.
      if (shutdown.successors().length === 0) void controller.resign();
      // `start_broker.ts` awaits the same shutdown later, and throws its failure.
      others?.stop().catch(() => {});
    },
  });
}
