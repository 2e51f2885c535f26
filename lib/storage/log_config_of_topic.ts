/** Maps topic settings to the storage layer's log configuration. */

import type { BrokerConfig } from "../config/broker_config.ts";
import type { TopicSettingValues } from "../config/topic_settings.ts";
import { defaultLogConfig, type LogConfig } from "./log/log_config.ts";

/** Returns the log configuration for a topic's effective settings on this broker. */
export function logConfigOf(settings: TopicSettingValues, broker: BrokerConfig): LogConfig {
  // Each record reaches a scheduled snapshot before compaction can remove it, so any moment can be restored.
  const snapshotLagMs = Math.min(2 * broker.get("snapshot.interval.ms"), settings["max.compaction.lag.ms"]);
  return {
    segmentBytes: settings["segment.bytes"],
    segmentMs: settings["segment.ms"],
    segmentJitterMs: settings["segment.jitter.ms"],
    segmentIndexBytes: settings["segment.index.bytes"],
    indexIntervalBytes: settings["index.interval.bytes"],
    maxMessageBytes: settings["max.message.bytes"],
    messageTimestampType: settings["message.timestamp.type"] === "LogAppendTime" ? "LogAppendTime" : "CreateTime",
    flushMessages: settings["flush.messages"],
    flushMs: settings["flush.ms"],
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
    checkpointIntervalBytes: defaultLogConfig.checkpointIntervalBytes,
  };
}

function tieringOf(settings: TopicSettingValues): LogConfig["tiering"] {
  if (!settings["remote.storage.enable"]) return settings["remote.log.delete.on.disable"] ? "discard" : "off";
  // A change of the brokers' default can make a tiered topic compacted.
  return settings["remote.log.copy.disable"] || settings["cleanup.policy"].includes("compact") ? "paused" : "on";
}
