/** Flags shared by the long-running commands. Any setting can be given as a flag, in the environment or in a file. */

import { type Command, Option } from "@commander-js/extra-typings";
import { UsageError } from "../lib/base/command_errors.ts";
import { errorText, type Logger } from "../lib/base/observability/logger.ts";
import { isProperties } from "../lib/config/properties.ts";
import {
  brokerFolderOf,
  givenFolderOf,
  providedValues,
  resolveSettings,
  type SettingSources,
  type StartSettings,
} from "./broker_settings.ts";
import type { CommandContext } from "./command_context.ts";
import type { GivenSettings } from "./config_file.ts";
import { BITNAMI_FOLDERS, bitnamiSettings } from "./kafka/bitnami.ts";
import { imageSecrets } from "./kafka/image_secrets.ts";
import { containerFolder, requireVolumeUsed } from "./kafka/image_volumes.ts";
import { propertiesSettings, withoutApplicationVariables } from "./kafka/kafka_settings.ts";
import { environmentName, type ShortName, shortNames } from "./setting_names.ts";
import { defaultDataFolder, USUAL_FOLDER } from "./volume/default_folder.ts";

/** Adds a flag for each of these short names, plus `--set` and `--config`. */
export function withSettingOptions<C extends Command>(command: C, names: readonly ShortName[]): C {
  for (const own of names) command.addOption(optionOf(own));
  command
    .addOption(
      new Option("--set <NAME=VALUE>", "any setting by Kafka's name, such as log.retention.ms=60000 (repeatable)")
        .argParser(collect),
    )
    .option("--config <FILE>", "settings in YAML, or Kafka's server.properties (environment: KAAS_CONFIG)")
    .option("--container", "use the image's defaults: data in /data, port 9092 on all addresses");
  return command;
}

function optionOf(own: ShortName): Option {
  const words = [
    own.repeatable ? `${own.doc} (repeatable)` : own.doc,
    `(default: ${own.absent}; environment: ${environmentName(own.name)})`,
  ];
  return new Option(`--${own.name} <${own.form}>`, words.join(" ")).argParser(collect);
}

function collect(value: string, previous: unknown): string[] {
  return [...(Array.isArray(previous) ? previous : []), value];
}

/**
 * Resolves the settings from all sources, given the flags added by {@link withSettingOptions}.
 * @param formerSettingsIn reads what a broker inherits in its data folder
 * @throws {UsageError} listing all problems
 */
export async function gatherSettings(
  flags: Readonly<Record<string, unknown>>,
  context: CommandContext,
  formerSettingsIn?: (dataFolder: string) => Promise<Pick<SettingSources, "former" | "recorded">>,
): Promise<StartSettings> {
  const path = (flags.config as string | undefined) ?? (context.environment.KAAS_CONFIG || undefined);
  const isContainer = flags.container === true;
  const mounted = isContainer && path === undefined ? await readMounted(context) : null;
  const readsAll = isContainer || flags.kubernetes === true;
  const environment = readsAll ? context.environment : withoutApplicationVariables(context.environment);
  const { settings: secrets, tlsProblems } = await imageSecrets({ ...context, environment });
  const given = {
    isContainer,
    isSecure: flags.secure === true,
    secrets: [...secrets, ...await bitnamiSettings({ ...context, environment })],
    tlsProblems,
    flags: Object.fromEntries(shortNames.map(({ name }) => [name, flags[camelCase(name)] as string[] | undefined])),
    set: (flags.set as string[] | undefined) ?? [],
    environment,
    file: path === undefined ? mounted : await readConfig(path, flags.config !== undefined, context),
  };
  const provided = await providedValues(given, context);
  const givenFolder = givenFolderOf({ ...given, provided });
  if (isContainer && givenFolder !== undefined) await requireVolumeUsed(context, givenFolder);
  const folder = givenFolder ?? await (isContainer ? containerFolder(context) : defaultDataFolder());
  const defaultFolder = folder === givenFolder || folder === USUAL_FOLDER ? undefined : folder;
  const sources = { ...given, provided, defaultFolder };
  const dataFolder = brokerFolderOf(sources);
  const former = dataFolder === null ? null : await formerSettingsIn?.(dataFolder);
  const settings = resolveSettings({ ...sources, ...former });
  if ("problems" in settings) throw new UsageError(settings.problems);
  const { used, unused } = settings.kafkaVariables;
  const passedOver = Object.keys(context.environment).filter((name) => !(name in environment));
  return { ...settings, kafkaVariables: { used, unused: [...unused, ...passedOver].sort() } };
}

/** Logs the settings that were ignored. Returns the fields about `KAFKA_*` variables for the start line. */
export function reportKafkaSettings({ ignored, kafkaVariables }: StartSettings, logger: Logger) {
  for (const fields of ignored) logger.warn("setting ignored", fields);
  const { used, unused } = kafkaVariables;
  return {
    ...(used.length > 0 && { variablesUsed: used.join() }),
    ...(unused.length > 0 && { variablesNotUsed: unused.join() }),
  };
}

/** Where the images of Apache and Bitnami look for a configuration file. */
const MOUNTED_FILES = ["/mnt/shared", ...BITNAMI_FOLDERS].map((folder) => `${folder}/config/server.properties`);

async function readMounted(context: CommandContext): Promise<GivenSettings | null> {
  for (const path of MOUNTED_FILES) {
    try {
      return propertiesSettings(path, await context.readTextFile(path));
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw new UsageError([`cannot read ${path}: ${errorText(error)}`]);
    }
  }
  return null;
}

function camelCase(name: string): string {
  return name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
}

async function readConfig(path: string, byFlag: boolean, context: CommandContext): Promise<GivenSettings> {
  let text: string;
  try {
    text = await context.readTextFile(path);
  } catch (error) {
    throw new UsageError([
      `${byFlag ? "--config" : "KAAS_CONFIG"}: cannot read ${path}: ${errorText(error, { forPeople: true })}`,
    ]);
  }
  if (isProperties(text)) return propertiesSettings(path, text);
  // Load the YAML parser only if it is needed.
  const { readConfigFile } = await import("./config_file.ts");
  return readConfigFile(path, text);
}
