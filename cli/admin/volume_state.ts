/** Lets a command change cluster state directly on the volume. This is safe while brokers run, and before their first start. */
import { systemClock, systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { createLogger } from "../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../lib/config/broker_config.ts";
import { DiskError } from "../../lib/volume/disk/disk.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { ChangeLock } from "../../lib/volume/state/change_lock.ts";
import type { StateOptions } from "../../lib/volume/state/state_file.ts";
import type { CommandContext } from "../command_context.ts";
import { checkFormat } from "../volume/data_folder.ts";

/** Runs `run` with the options of the state files in a data folder. @throws {CommandFailure} */
export async function withVolumeState<T>(
  context: CommandContext,
  dataFolder: string,
  run: (state: StateOptions) => Promise<T>,
): Promise<T> {
  await context.giveUp("env", "net");
  await checkFormat(dataFolder);
  return await withState(context, dataFolder, run);
}

/** Like {@link withVolumeState}, for a process that continues afterwards. @throws {CommandFailure} */
export async function withState<T>(
  context: CommandContext,
  dataFolder: string,
  run: (state: StateOptions) => Promise<T>,
): Promise<T> {
  const disk = realDisk;
  const clock = systemClock;
  const random = systemRandom;
  using logger = createLogger({ level: "warn", format: "text", clock, write: context.terminal.err });
  const expiryMs = BrokerConfig.of().get("broker.session.timeout.ms");
  const lock = new ChangeLock({
    disk,
    clock,
    random,
    logger,
    dataFolder,
    holder: `admin-${random.uuid()}`,
    expiryMs,
    isFrozen: () => false,
  });
  try {
    return await run({ disk, clock, logger, lock, dataFolder }).finally(() => lock.stop());
  } catch (error) {
    throw error instanceof DiskError ? new CommandFailure(error.message) : error;
  }
}
