/**
 * `DATA/__cluster/inherited.json`: what a restored data folder knows of the lost cluster's static settings. Every
 * broker and controller reads the file at each start, and none changes it. `saved_settings.ts` has the rules.
 *
 * A backup's file is made from the settings in force, so it passes inherited settings on to the next restore.
 *
 * Every process also inherits the settings that its cluster has recorded (`cluster_settings.ts`), which come first.
 */

import * as z from "zod";
import type { Logger } from "../../base/observability/logger.ts";
import { forgetRecordedSettings, recordedSettings } from "../../cluster/broker_config_store.ts";
import { refuseUnfinishedRestore } from "../../cluster/controller/startup_checks.ts";
import { brokersFolder } from "../../cluster/membership/membership.ts";
import { BrokerConfig } from "../../config/broker_config.ts";
import { missingSettings } from "../../config/cluster_settings.ts";
import { dataFoldersOf } from "../../config/data_folder_settings.ts";
import { brokerSynonyms } from "../../config/topic_settings.ts";
import { folderOf, type Replacement } from "../../volume/disk/atomic_replace.ts";
import type { Disk, ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { folderOfUrl } from "../../volume/disk/file_url.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { readBeforeStart } from "../../volume/disk/read_before_start.ts";
import { CLUSTER_FOLDER, entryPath } from "../../volume/layout.ts";
import {
  definitionOf,
  givenTexts,
  inheritedValues,
  isWaived,
  missingProtections,
  type SavedSettings,
  savedSettingsSchema,
  WAIVER_SETTING,
} from "./saved_settings.ts";

export const INHERITANCE_PATH = entryPath(CLUSTER_FOLDER, "inherited.json");

const inheritanceSchema = z.object({
  /** Null if the settings are unknown: kaas 0.1.0 saved none, and a file can be damaged. */
  settings: savedSettingsSchema.nullable(),
  /** The URL of the repository that the folder was restored from. */
  repository: z.string().optional(),
  /** Whether the restore was a drill. A drill makes no backups in the object store that it was restored from. */
  isDrill: z.boolean().optional(),
  /** Whether the `file:` object store was unmounted during the restore, which used a standby's local copy instead. */
  wasStoreAway: z.boolean().optional(),
});
type Inheritance = z.infer<typeof inheritanceSchema>;

interface Setup {
  readonly disk: ReadOnlyDisk;
  readonly logger: Logger;
  readonly config: BrokerConfig;
}

function inheritanceFile(disk: ReadOnlyDisk, path: string): JsonFile<Inheritance> {
  return new JsonFile(disk, path, inheritanceSchema.parse, { hasCopy: true, isPrivate: true });
}

/** Returns the files for a backup. Their paths are relative to the data folder. */
export function inheritanceFiles(disk: ReadOnlyDisk, settings: SavedSettings): Replacement[] {
  return inheritanceFile(disk, INHERITANCE_PATH).replacements({ settings });
}

/**
 * Durably adds `origin` to the restored `inherited.json`. If the backup had no such file, `settings` becomes null.
 * @param changed settings to inherit in place of the saved settings
 * @throws {DiskError}
 */
export async function recordInheritance(
  disk: Disk,
  dataFolder: string,
  origin: Pick<Inheritance, "repository" | "isDrill">,
  changed?: Record<string, string>,
): Promise<void> {
  const file = inheritanceFile(disk, `${dataFolder}/${INHERITANCE_PATH}`);
  const saved = (await file.read()).value?.settings ?? null;
  // The saved settings include these, and the restore or the operator may change them.
  await forgetRecordedSettings(disk, dataFolder);
  await file.write(unfenced(disk), {
    settings: saved && { ...saved, values: { ...saved.values, ...changed } },
    ...origin,
    wasStoreAway: await isUnmounted(disk, origin.repository),
  });
}

/** Returns the saved broker settings that are defaults of topic settings, for a restore. @throws {DiskError} */
export async function savedTopicDefaults(disk: ReadOnlyDisk, dataFolder: string): Promise<BrokerConfig> {
  const { value } = await inheritanceFile(disk, `${dataFolder}/${INHERITANCE_PATH}`).read();
  const names = new Set(Object.values(brokerSynonyms).flat().map(({ name }) => name));
  const defaults = Object.entries(value?.settings?.values ?? {}).filter(([name]) => names.has(name));
  // Allow tiered topics: the backed-up cluster had an object store, so its topics may have used tiered storage.
  return BrokerConfig.of({ ...Object.fromEntries(defaults), "remote.log.storage.system.enable": true });
}

/** Resolves to null unless the folder was restored. @throws {Error} during a restore @throws {DiskError} */
export async function readInheritance(disk: ReadOnlyDisk, dataFolder: string): Promise<Inheritance | null> {
  await refuseUnfinishedRestore(disk, dataFolder);
  const content = await readBeforeStart(disk, inheritanceFile(disk, `${dataFolder}/${INHERITANCE_PATH}`));
  return content && (content.value ?? { settings: null });
}

/**
 * Returns a controller's settings with the inherited ones. A controller serves no clients and applies no retention, so
 * it needs neither secrets nor listeners.
 * @throws {Error} during a restore @throws {DiskError}
 */
export async function inheritAsController(setup: Setup): Promise<BrokerConfig> {
  const inheritance = await readInheritance(setup.disk, dataFoldersOf(setup.config)[0]);
  const config = await withRecorded(setup, inheritance);
  return inheritance ? withInherited({ ...setup, config }, inheritance) : config;
}

/**
 * Returns a broker's settings, merged with those inherited from its cluster and from the backup.
 * @throws {Error} listing each secret, security setting or mount that the backed-up cluster had and this broker lacks
 * @throws {DiskError}
 */
export async function inheritAsBroker(setup: Setup): Promise<BrokerConfig> {
  const [dataFolder] = dataFoldersOf(setup.config);
  const inheritance = await readInheritance(setup.disk, dataFolder);
  const own = await withRecorded(setup, inheritance);
  if (inheritance === null) return own;
  const { settings } = inheritance;
  const config = withInherited({ ...setup, config: own }, inheritance);
  const given = givenTexts(config);
  const problems = await missingMounts({ ...setup, config }, inheritance);
  if (settings !== null) {
    // Check only the broker's own settings. The command-line code has already checked the secrets of the console.
    const secrets = settings.secrets.filter(definitionOf);
    problems.push(...missingProtections({ ...settings, secrets }, config, given));
    if (settings.isSecure && config.get("authorizer.class.name") === "" && !isWaived("secure", given)) {
      problems.push(`The backed-up cluster ran with --secure; give that flag, or add secure to ${WAIVER_SETTING}`);
    }
  } else if (!isWaived("all", given)) {
    problems.push(
      `${INHERITANCE_PATH} lacks the former settings, since the backup is of kaas 0.1.0 or the file is damaged. ` +
        "The defaults would delete records after 7 days, allow unauthenticated access and make no backups. Give " +
        `the former flags, variables and configuration file, and confirm that with --set ${WAIVER_SETTING}=all`,
    );
  }
  if (problems.length > 0) throw new Error(`${dataFolder} was restored from a backup. ${problems.join(". ")}`);
  return config;
}

/** Logs the inherited settings at each start, because an operator may not expect a removed flag to stay in effect. */
export function reportInherited(logger: Logger, names: readonly string[]): void {
  if (names.length > 0) {
    logger.info("settings inherited from the backup", { settings: names.join(), waiver: WAIVER_SETTING });
  }
}

/** Like {@link reportInherited}, for the settings that the cluster has recorded. */
export function reportRecorded(logger: Logger, settings: readonly [name: string, text: string][]): void {
  if (settings.length > 0) logger.info("settings inherited from the cluster", Object.fromEntries(settings));
}

async function withRecorded({ disk, logger, config }: Setup, inheritance: Inheritance | null): Promise<BrokerConfig> {
  const given = givenTexts(config);
  const restored = inheritance?.settings ? inheritedValues(inheritance.settings, given) : [];
  const recorded = await recordedSettings(disk, dataFoldersOf(config)[0]);
  const missing = missingSettings(recorded, (name) => given.has(name), restored);
  reportRecorded(logger, missing);
  return missing.length === 0 ? config : config.with(Object.fromEntries(missing));
}

function withInherited({ config, logger }: Setup, { settings, repository = "", isDrill }: Inheritance): BrokerConfig {
  const values = settings ? inheritedValues(settings, givenTexts(config)).filter(([name]) => definitionOf(name)) : [];
  reportInherited(logger, values.map(([name]) => name));
  const inherited = config.with(Object.fromEntries(values));
  const url = inherited.get("backup.url")?.replace(/\/$/, "");
  const formerStores = [folderOf(repository), settings?.values["backup.url"]?.replace(/\/$/, "")];
  if (!isDrill || (url !== undefined && !formerStores.includes(url))) return inherited;
  logger.info("this is a drill, which makes no backups unless it is given another backup.url");
  return inherited.with({ "backup.url": undefined, "remote.log.storage.system.enable": true });
}

async function isUnmounted(disk: ReadOnlyDisk, url: string | null | undefined): Promise<boolean> {
  return url?.startsWith("file:") === true && !await exists(disk, folderOfUrl(url));
}

/**
 * Returns a message for each `file:` object store that is not mounted. Checks only until the first broker has started
 * on the restored folder: after that, an unavailable object store must not keep brokers down.
 */
async function missingMounts({ disk, config }: Setup, { repository, wasStoreAway }: Inheritance): Promise<string[]> {
  const records = await listIfExists(disk, brokersFolder(dataFoldersOf(config)[0]));
  if (wasStoreAway || records.some(({ name }) => name.endsWith(".json"))) return [];
  const problems: string[] = [];
  if (await isUnmounted(disk, repository)) {
    problems.push(
      `Its records are in ${repository}, which does not exist here; mount the backups at that path, ` +
        "or empty the data folder and restore from the path that the brokers have",
    );
  }
  const url = config.get("backup.url");
  if (await isUnmounted(disk, url)) {
    problems.push(`backup.url: ${url} does not exist here; mount it, or give another URL`);
  }
  return problems;
}
