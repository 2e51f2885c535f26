/**
 * The settings of a partition's log. The broker resolves topic overrides and broker defaults into one {@link
 * LogConfig}, and passes a new one when a setting changes. A log never looks up settings itself.
 */

import { BrokerConfig } from "../../config/broker_config.ts";
import { effectiveSettings } from "../../config/topic_config.ts";
import type { TopicSettingValues } from "../../config/topic_settings.ts";

/** Settings of one log, resolved. Sizes in bytes, times in ms. */
export interface LogConfig {
  /** The log rolls before the active segment would exceed this size (`segment.bytes`). */
  readonly segmentBytes: number;
  /** The log rolls when the active segment spans more time than this (`segment.ms`). */
  readonly segmentMs: number;
  /** Maximum random jitter subtracted from `segmentMs`, so that logs do not roll together (`segment.jitter.ms`). */
  readonly segmentJitterMs: number;
  /** The log rolls before an index file would exceed this size (`segment.index.bytes`). */
  readonly segmentIndexBytes: number;
  /** Bytes of log between two index entries (`index.interval.bytes`). */
  readonly indexIntervalBytes: number;
  /** Maximum batch size, including the header (`max.message.bytes`). Enforced by produce validation. */
  readonly maxMessageBytes: number;
  /** Whose clock stamps the records (`message.timestamp.type`). */
  readonly messageTimestampType: "CreateTime" | "LogAppendTime";
  /** `flush.messages`; null or the largest integer when not set: then each acknowledgement waits for the sync. */
  readonly flushMessages: number | null;
  /** `flush.ms`; null or the largest integer when not set. */
  readonly flushMs: number | null;
  /** Producer state expires after this idle time (`producer.id.expiration.ms`). */
  readonly producerIdExpirationMs: number;
  /** Whether segments are deleted by age and size (`cleanup.policy` has delete). */
  readonly deletes: boolean;
  /** Whether the log is compacted (`cleanup.policy` has compact). */
  readonly compacts: boolean;
  /** A segment is deleted once its newest record is older than this; −1: never (`retention.ms`). */
  readonly retentionMs: number;
  /** The oldest segments are deleted as long as at least this size remains; −1: never (`retention.bytes`). */
  readonly retentionBytes: number;
  /**
   * `on`: old segments move to the object store. `paused`: segments stay where they are. `off`: remote segments come
   * back to the volume. `discard`: the same, but tiered segments are deleted.
   */
  readonly tiering: "on" | "paused" | "off" | "discard";
  /** Like `retentionMs` and `retentionBytes`, for what tiering leaves on the volume; negative: no limit of its own. */
  readonly localRetentionMs: number;
  readonly localRetentionBytes: number;
  /** How long tombstones are kept after their first compaction (`delete.retention.ms`). */
  readonly deleteRetentionMs: number;
  /** Minimum age of a record before it is compacted (`min.compaction.lag.ms`). */
  readonly minCompactionLagMs: number;
  /** Maximum age of a record before compaction is due (`max.compaction.lag.ms`). */
  readonly maxCompactionLagMs: number;
  /** Dirty fraction of the log above which compaction is due (`min.cleanable.dirty.ratio`). */
  readonly minCleanableDirtyRatio: number;
}

/** Returns the log configuration for a topic's effective settings on this broker. */
export function logConfigOf(settings: TopicSettingValues, broker: BrokerConfig): LogConfig {
  // Delay compaction by two intervals of the scheduled snapshots. Each record is then in a snapshot before compaction
  // can remove it, which a point-in-time restore needs.
  const snapshotLagMs = Math.min(2 * broker.get("snapshot.interval.ms"), settings["max.compaction.lag.ms"]);
  // In Kafka, `flush.*` add syncs. Here they would remove syncs, so they apply only if the operator opts in.
  const isRelaxed = broker.get("unsynced.acks.enable");
  return {
    segmentBytes: settings["segment.bytes"],
    segmentMs: settings["segment.ms"],
    segmentJitterMs: settings["segment.jitter.ms"],
    segmentIndexBytes: settings["segment.index.bytes"],
    indexIntervalBytes: settings["index.interval.bytes"],
    maxMessageBytes: settings["max.message.bytes"],
    messageTimestampType: settings["message.timestamp.type"] === "LogAppendTime" ? "LogAppendTime" : "CreateTime",
    flushMessages: isRelaxed ? settings["flush.messages"] : null,
    flushMs: isRelaxed ? settings["flush.ms"] : null,
    producerIdExpirationMs: broker.get("producer.id.expiration.ms"),
    deletes: settings["cleanup.policy"].includes("delete"),
    compacts: settings["cleanup.policy"].includes("compact"),
    retentionMs: settings["retention.ms"],
    retentionBytes: settings["retention.bytes"],
    tiering: tieringOf(settings),
    localRetentionMs: settings["local.retention.ms"],
    localRetentionBytes: settings["local.retention.bytes"],
    deleteRetentionMs: settings["delete.retention.ms"],
    minCompactionLagMs: Math.max(settings["min.compaction.lag.ms"], snapshotLagMs),
    maxCompactionLagMs: settings["max.compaction.lag.ms"],
    minCleanableDirtyRatio: settings["min.cleanable.dirty.ratio"],
  };
}

function tieringOf(settings: TopicSettingValues): LogConfig["tiering"] {
  if (!settings["remote.storage.enable"]) return settings["remote.log.delete.on.disable"] ? "discard" : "off";
  // Compacted topics cannot be tiered. A tiered topic can still inherit `compact` from a changed broker default.
  return settings["remote.log.copy.disable"] || settings["cleanup.policy"].includes("compact") ? "paused" : "on";
}

const defaultBroker = BrokerConfig.of();
/** The configuration of a log when nothing is set. */
export const defaultLogConfig: LogConfig = logConfigOf(effectiveSettings(new Map(), defaultBroker), defaultBroker);

export function isSameConfig(a: LogConfig, b: LogConfig): boolean {
  return (Object.keys(a) as (keyof LogConfig)[]).every((key) => a[key] === b[key]);
}

/** Whether tiered segments stay in the object store. */
export function isTiered({ tiering }: LogConfig): boolean {
  return tiering === "on" || tiering === "paused";
}

/** Limits that trigger a background sync. At most one of them is Infinity. */
export interface RelaxedFlush {
  readonly messages: number;
  readonly ms: number;
}

/**
 * Returns the limits set by `flush.messages` and `flush.ms`. Returns null if every acknowledgement must wait for a
 * sync: neither is set, or one of them requires it (1 message, 0 ms).
 */
export function relaxedFlush(config: LogConfig): RelaxedFlush | null {
  const messages = limitOf(config.flushMessages);
  const ms = limitOf(config.flushMs);
  if (messages === Infinity && ms === Infinity) return null;
  if (messages <= 1 || ms <= 0) return null;
  return { messages, ms };
}

/** Kafka's default for both settings is the largest int64, which means not set. */
function limitOf(value: number | null): number {
  return value === null || value >= Number.MAX_SAFE_INTEGER ? Infinity : value;
}
