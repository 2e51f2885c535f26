/** The cleanup policy of topics, for commands that read a data folder without a broker. */

import { BrokerConfig } from "../../config/broker_config.ts";
import { isCompacted } from "../../config/topic_config.ts";
import { type Disk, ignoreDiskError } from "../../volume/disk/disk.ts";
import { recordedSettings, storedBrokerConfigs } from "../broker_config_store.ts";
import { configFile } from "./topic_files.ts";

/** Returns whether the topic in a folder compacts. Settings that cannot be read count as not set. */
export async function storedCompaction(disk: Disk, dataFolder: string): Promise<(folder: string) => Promise<boolean>> {
  const recorded = await recordedSettings(disk, dataFolder).catch(ignoreDiskError) ?? {};
  const parsed = BrokerConfig.parse(Object.entries(recorded).filter(([name]) => name === "log.cleanup.policy"));
  const base = "problems" in parsed ? BrokerConfig.of() : parsed;
  const [defaults] = await storedBrokerConfigs(disk, dataFolder, base).catch(ignoreDiskError) ?? [base];
  return async (folder) => {
    const stored = await configFile(disk, folder).read().catch(ignoreDiskError);
    return isCompacted(stored?.value ?? {}, defaults);
  };
}
