/**
 * **Records that come back do not expire as a side effect.** A restored, cloned, undeleted or imported topic has its
 * former settings, and those of `--config`. If its records are already past `retention.ms` or `retention.bytes`, that
 * limit is *lifted*: the topic gets the value −1, and the report says so. A limit that `--config` names is never lifted.
 */

import type { Clock } from "../base/clock.ts";
import { isRefusal, KafkaError } from "../base/errors.ts";
import { BrokerConfig } from "../config/broker_config.ts";
import {
  effectiveSettings,
  exactSetting,
  overridesConflict,
  overridesFromJson,
  overridesToJson,
  parseOverrides,
  type TopicOverrides,
} from "../config/topic_config.ts";
import type { Output } from "../operations/table.ts";
import { logConfigOf } from "../storage/log/log_config.ts";
import type { RemoteReader } from "../storage/remote/remote_reader.ts";
import { retentionDueMs } from "../storage/unopened_log.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";

const LIMITS = ["retention.ms", "retention.bytes"] as const;
type Limit = (typeof LIMITS)[number];

/** The settings of `--config`. */
export type GivenSettings = readonly { readonly name: string; readonly value: string }[];

/** The retention limits of a restored, cloned or undeleted topic. Empty if its `cleanup.policy` deletes no segments. */
export type RetentionReport = Output<"CloneTopic">["retention"];

export interface RestoredSettingsOptions {
  readonly disk: ReadOnlyDisk;
  readonly clock: Clock;
  /** Reads the first timestamp of a segment that is in an object store. */
  readonly remote: RemoteReader | undefined;
  /** The defaults of the brokers that may lead the topic; at least one. */
  readonly brokers: readonly BrokerConfig[];
  /** The topic's former overrides, in their JSON form. */
  readonly former: Readonly<Record<string, unknown>>;
  readonly given: TopicOverrides;
}

/** @throws {KafkaError} INVALID_CONFIG */
export function parseGiven(settings: GivenSettings = []): TopicOverrides {
  const parsed = parseOverrides(settings.map(({ name, value }) => [name, value]));
  if (isRefusal(parsed)) throw new KafkaError(parsed.errorCode, parsed.message);
  return parsed;
}

/** The settings of a restored, cloned or undeleted topic. Final once {@link protect} has run for each partition. */
export class RestoredSettings {
  /** The limits that are set to −1, with their former values. */
  readonly #lifted = new Map<Limit, string>();
  readonly #wanted: TopicOverrides;

  /** @throws {KafkaError} INVALID_CONFIG if the given settings conflict with the others */
  constructor(private readonly options: RestoredSettingsOptions) {
    const { former, given, brokers } = options;
    this.#wanted = new Map([...overridesFromJson(former).overrides, ...given]);
    const conflict = given.size > 0 ? overridesConflict(this.#wanted, brokers[0]) : null;
    if (conflict !== null) throw new KafkaError(conflict.errorCode, conflict.message);
  }

  /** For a topic that is imported while no broker runs. `overrides` must not leave `retention.ms` to the brokers. */
  static ofImport(
    { disk, clock }: Pick<RestoredSettingsOptions, "disk" | "clock">,
    overrides: TopicOverrides,
  ): RestoredSettings {
    const former = overridesToJson(overrides);
    return new RestoredSettings({
      disk,
      clock,
      remote: undefined,
      brokers: [BrokerConfig.of()],
      former,
      given: new Map(),
    });
  }

  get overrides(): TopicOverrides {
    return new Map([...this.#wanted, ...this.#lifted.keys().map((name) => [name, -1] as const)]);
  }

  get retention(): RetentionReport {
    const { overrides } = this;
    const broker = this.options.brokers.find((config) =>
      effectiveSettings(overrides, config)["cleanup.policy"].includes("delete")
    );
    if (broker === undefined) return [];
    return LIMITS.map((name) => ({
      name,
      value: String(exactSetting(name, overrides, broker)),
      liftedFrom: this.#lifted.get(name) ?? null,
    }));
  }

  /**
   * Sets to −1 each limit, other than those of `--config`, that would delete records of the log in `folder` at once.
   * For example, a `retention.ms` of 7 days would empty a topic from a backup that is 10 days old.
   * @throws {DiskError}
   */
  async protect(folder: string): Promise<void> {
    const { disk, clock, remote, brokers, given } = this.options;
    const nowMs = clock.wallMs();
    for (const broker of brokers) {
      const settings = effectiveSettings(this.#wanted, broker);
      for (const name of LIMITS) {
        if (given.has(name) || this.#lifted.has(name)) continue;
        const alone = { ...settings, "retention.ms": -1, "retention.bytes": -1, [name]: settings[name] };
        const dueMs = await retentionDueMs(disk, folder, logConfigOf(alone, broker), nowMs, remote);
        if (dueMs <= nowMs) this.#lifted.set(name, String(exactSetting(name, this.#wanted, broker)));
      }
    }
  }
}
