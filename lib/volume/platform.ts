/** What nearly every component needs, and a simulation replaces. All other dependencies are passed by name. */

import type { Clock, Random } from "../base/clock.ts";
import type { Logger } from "../base/observability/logger.ts";
import type { Disk } from "./disk/disk.ts";

export interface Platform {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}
