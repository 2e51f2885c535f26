/**
 * Stores dynamic broker settings in `DATA/__cluster/configs/`: `brokers.json` for all brokers, `broker-<id>.json` for
 * one. Each file is `{"version": 1, "settings": {"log.retention.ms": "1000", …}}` with values in wire format.
 * Unknown settings are preserved and have no effect. `static.json` has the same form, and holds the static settings that
 * belong to the cluster. `groups.json` holds the settings of all groups, and `client-metrics.json` the subscriptions to
 * client metrics.
 */

import * as z from "zod";
import { isRefusal, KafkaError, type Refusal } from "../base/errors.ts";
import type { ConfigOverrides } from "../config/alteration.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import {
  agreedSettings,
  type ClusterSettings,
  loweredSettings,
  overrulingValues,
  startedWith,
} from "../config/cluster_settings.ts";
import { formatSetting, parseSetting, type SettingValue } from "../config/setting.ts";
import { type BrokerSettingName, brokerSettings, isBrokerSettingName } from "../config/settings.ts";
import { folderOf } from "../volume/disk/atomic_replace.ts";
import { type Disk, ignoreNotFound, type ReadOnlyDisk } from "../volume/disk/disk.ts";
import { compactJson, JsonFile } from "../volume/disk/json_file.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { readBeforeStart } from "../volume/disk/read_before_start.ts";
import { clusterPath } from "../volume/layout.ts";
import { StateFile, type StateOptions } from "../volume/state/state_file.ts";
import { Witness } from "../volume/state/witness.ts";

const STATIC_NAME = "static.json";

const fileSchema = z.looseObject({ version: z.literal(1), settings: z.record(z.string(), z.string()) });

const groupsSchema = z.looseObject({
  version: z.literal(1),
  groups: z.array(z.looseObject({ groupId: z.string(), settings: z.record(z.string(), z.json()) })),
});
type StoredGroups = z.infer<typeof groupsSchema>;

const NO_GROUPS: StoredGroups = { version: 1, groups: [] };

const subscriptionsSchema = z.looseObject({
  version: z.literal(1),
  subscriptions: z.array(
    z.looseObject({ name: z.string(), settings: z.record(z.string(), z.int().or(z.array(z.string()))) }),
  ),
});
const NO_SUBSCRIPTIONS: z.infer<typeof subscriptionsSchema> = { version: 1, subscriptions: [] };

/** Which brokers an alteration is for. */
export type AlteredLayer = "dynamic-broker" | "dynamic-default";
type Values = ReadonlyMap<BrokerSettingName, SettingValue>;

type StoredSettings = z.infer<typeof fileSchema>;

/** Used instead of lost or invalid values, since the defaults could delete records that were meant to be kept. */
const KEEP_RECORDS: Values = new Map<BrokerSettingName, SettingValue>([
  ["log.retention.ms", -1],
  ["log.retention.bytes", -1],
  ["log.cleanup.policy", []],
]);

/** Keeps a broker's dynamic configuration in sync with its files. */
export class ConfigStore {
  readonly #files;
  readonly #unknown: Record<AlteredLayer, readonly string[]> = { "dynamic-broker": [], "dynamic-default": [] };
  #recorded: ClusterSettings = {};
  #otherBrokers: readonly Values[] = [];

  constructor(
    private readonly options: StateOptions,
    private readonly config: BrokerConfig,
    private readonly brokerId: number,
  ) {
    this.#files = {
      "dynamic-default": this.#layerFile("dynamic-default", "brokers.json"),
      "dynamic-broker": this.#layerFile("dynamic-broker", `broker-${brokerId}.json`),
      static: new StateFile(options, {
        name: STATIC_NAME,
        initial: toStored(new Map()),
        fallback: toStored(KEEP_RECORDS),
        parse: (json) => fileSchema.parse(json),
        apply: ({ settings }) => {
          this.#recorded = settings;
          this.#overrule();
        },
      }),
      subscriptions: new StateFile(options, {
        name: "client-metrics.json",
        initial: NO_SUBSCRIPTIONS,
        fallback: NO_SUBSCRIPTIONS,
        parse: (json) => subscriptionsSchema.parse(json),
        apply({ subscriptions }) {
          config.clientSubscriptions = new Map(
            subscriptions.map(({ name, settings }) => [name, new Map(Object.entries(settings))]),
          );
        },
      }),
      groups: new StateFile(options, {
        name: "groups.json",
        initial: NO_GROUPS,
        fallback: NO_GROUPS,
        parse: (json) => groupsSchema.parse(json),
        apply({ groups }) {
          config.groupOverrides = new Map(
            groups.map(({ groupId, settings }) => [groupId, new Map(Object.entries(settings)) as ConfigOverrides]),
          );
        },
      }),
    };
  }

  /** Reads the files into the configuration. @throws {DiskError} */
  async load(): Promise<void> {
    for (const file of Object.values(this.#files)) await file.load();
  }

  /**
   * Durably records the static settings that belong to the cluster. Call after {@link load}.
   * @param readOthers returns what the other running brokers were started with
   * @throws {KafkaError} @throws {DiskError}
   */
  async recordStatic(readOthers: () => Promise<ClusterSettings[]>): Promise<void> {
    if (Object.keys({ ...this.#recorded, ...startedWith(this.config) }).length === 0) return;
    const others = await readOthers();
    const agreed = () => agreedSettings(this.#recorded, this.config, others);
    if (Object.entries(agreed()).every(([name, text]) => this.#recorded[name] === text)) return;
    const former = this.#recorded;
    const refusal = await this.#files.static.alter((stored) => ({ ...stored, settings: agreed() }));
    if (refusal !== null) throw new KafkaError(refusal.errorCode, refusal.message);
    for (const change of loweredSettings(former, this.#recorded)) {
      this.options.logger.warn("this start changes a setting of the cluster, which now keeps less", change);
    }
  }

  /** Starts polling for changes by other brokers. */
  start(): void {
    for (const file of Object.values(this.#files)) file.start();
  }

  stop(): void {
    for (const file of Object.values(this.#files)) file.stop();
  }

  /** Reads the broker settings now, without waiting for the next poll. For whoever deletes records. @throws {DiskError} */
  async reload(): Promise<void> {
    const { disk, dataFolder } = this.options;
    await this.#files["dynamic-default"].loadCurrent();
    // These are in the same folder, which has just been listed.
    for (const file of [this.#files["dynamic-broker"], this.#files.static]) await file.load();
    this.#otherBrokers = await singleBrokerValues(disk, dataFolder, `broker-${this.brokerId}.json`);
    this.#overrule();
  }

  #overrule(): void {
    this.config.replaceAltered("cluster", overrulingValues(this.config, this.#recorded, this.#otherBrokers));
  }

  /** Returns the stored names that are not settings of kaas, each with its layer. A broker inherits the cluster's. */
  unknownNames(layer: AlteredLayer): ReadonlyMap<string, AlteredLayer> {
    const layers = ["dynamic-default", layer] as const;
    return new Map(layers.flatMap((one) => this.#unknown[one].map((name) => [name, one])));
  }

  /** Replaces a layer with the result of `alter`. Resolves to null when the change is durable and in effect. */
  alter(layer: AlteredLayer, alter: (present: ConfigOverrides) => ConfigOverrides | Refusal): Promise<Refusal | null> {
    return this.#files[layer].alter((stored) => {
      const { values, foreign } = parseStored(stored);
      const altered = alter(new Map<string, SettingValue>([...Object.entries(foreign), ...values]));
      return isRefusal(altered) ? altered : toStored(altered);
    });
  }

  /** Like {@link alter}, for the overrides of a group. */
  alterGroup(groupId: string, alter: (present: ConfigOverrides) => ConfigOverrides | Refusal): Promise<Refusal | null> {
    return this.#files.groups.alter((stored) => {
      const altered = alter(this.config.groupOverrides.get(groupId) ?? new Map());
      if (isRefusal(altered)) return altered;
      const groups = stored.groups.filter((group) => group.groupId !== groupId);
      if (altered.size > 0) groups.push({ groupId, settings: Object.fromEntries(altered) as Record<string, number> });
      return { ...stored, groups };
    });
  }

  /** Like {@link alter}, for a subscription to client metrics. A subscription without settings is removed. */
  alterSubscription(
    name: string,
    alter: (present?: ConfigOverrides) => ConfigOverrides | Refusal,
  ): Promise<Refusal | null> {
    return this.#files.subscriptions.alter((stored) => {
      const altered = alter(this.config.clientSubscriptions.get(name));
      if (isRefusal(altered)) return altered;
      const settings = Object.fromEntries(altered) as Record<string, number | string[]>;
      const others = stored.subscriptions.filter((one) => one.name !== name);
      return { ...stored, subscriptions: altered.size > 0 ? [...others, { name, settings }] : others };
    });
  }

  #layerFile(layer: AlteredLayer, name: string): StateFile<StoredSettings> {
    const { config, options: { logger } } = this;
    return new StateFile(this.options, {
      name,
      initial: toStored(new Map()),
      fallback: toStored(KEEP_RECORDS),
      parse: (json) => fileSchema.parse(json),
      apply: (stored) => {
        const { values, foreign } = parseStored(stored);
        const settings = Object.keys(foreign).join(", ");
        if (settings !== "") logger.warn("ignoring unknown or invalid broker settings", { layer, settings });
        this.#unknown[layer] = Object.keys(foreign).filter((name) => !isBrokerSettingName(name));
        config.replaceAltered(layer, values);
      },
    });
  }
}

/**
 * Returns the bytes of a file of broker settings without the unknown settings, which may be the passwords of Kafka's
 * plug-ins. A damaged file gives no bytes, so that a copy of it is damaged too.
 * @throws {DiskError}
 */
export async function readWithoutSecrets(disk: ReadOnlyDisk, path: string): Promise<Uint8Array> {
  const { value } = await new JsonFile(disk, path, fileSchema.parse).read();
  if (value === undefined) return new Uint8Array();
  const known = Object.entries(value.settings).filter(([name]) => isBrokerSettingName(name));
  return compactJson({ ...value, settings: Object.fromEntries(known) });
}

/**
 * Returns `base` with the dynamic settings in a data folder that no broker serves: first as they are for all brokers, and
 * then for each broker that has its own.
 * @throws {DiskError}
 */
export async function storedBrokerConfigs(
  disk: ReadOnlyDisk,
  dataFolder: string,
  base: BrokerConfig,
): Promise<BrokerConfig[]> {
  const defaults = await valuesIn(disk, dataFolder, "brokers.json");
  const layers = await singleBrokerValues(disk, dataFolder);
  return [new Map(), ...layers].map((own) => {
    const config = base.with({});
    config.replaceAltered("dynamic-default", defaults);
    config.replaceAltered("dynamic-broker", own);
    return config;
  });
}

/** Returns the static settings that belong to the cluster; none if their file is lost. @throws {DiskError} */
export async function recordedSettings(disk: ReadOnlyDisk, dataFolder: string): Promise<ClusterSettings> {
  return (await readBeforeStart(disk, settingsFile(disk, dataFolder, STATIC_NAME)))?.value?.settings ?? {};
}

/** Durably removes the {@link recordedSettings} from a data folder that no broker serves. @throws {DiskError} */
export async function forgetRecordedSettings(disk: Disk, dataFolder: string): Promise<void> {
  const witness = new Witness(disk, dataFolder, `configs/${STATIC_NAME}`);
  for (const path of [witness.path, ...settingsFile(disk, dataFolder, STATIC_NAME).paths]) {
    await disk.remove(path).then(() => disk.syncFolder(folderOf(path))).catch(ignoreNotFound);
  }
}

function settingsFile(disk: ReadOnlyDisk, dataFolder: string, name: string): JsonFile<StoredSettings> {
  return new JsonFile(disk, `${clusterPath(dataFolder, "configs")}/${name}`, fileSchema.parse, { hasCopy: true });
}

async function valuesIn(disk: ReadOnlyDisk, dataFolder: string, name: string): Promise<Values> {
  const { value } = await settingsFile(disk, dataFolder, name).read();
  return value === undefined ? new Map() : parseStored(value).values;
}

async function singleBrokerValues(disk: ReadOnlyDisk, dataFolder: string, except?: string): Promise<Values[]> {
  const entries = await listIfExists(disk, clusterPath(dataFolder, "configs"));
  const files = entries.filter(({ name }) => /^broker-\d+\.json$/.test(name) && name !== except);
  return await Array.fromAsync(files, ({ name }) => valuesIn(disk, dataFolder, name));
}

function parseStored({ settings }: StoredSettings): { values: Values; foreign: Record<string, string> } {
  const values = new Map<BrokerSettingName, SettingValue>();
  const foreign: Record<string, string> = {};
  for (const [name, text] of Object.entries(settings)) {
    const isDynamic = isBrokerSettingName(name) && brokerSettings[name].update !== "read-only";
    const parsed = isDynamic ? parseSetting(brokerSettings[name] as never, text) : null;
    if (isDynamic && parsed?.ok) values.set(name, parsed.value);
    else foreign[name] = text;
  }
  for (const [name, value] of KEEP_RECORDS) if (name in foreign) values.set(name, value);
  return { values, foreign };
}

function toStored(values: ConfigOverrides): StoredSettings {
  const settings: Record<string, string> = {};
  for (const [name, value] of values) {
    settings[name] = isBrokerSettingName(name) ? formatSetting(brokerSettings[name], value) ?? "" : String(value);
  }
  return { version: 1, settings };
}
