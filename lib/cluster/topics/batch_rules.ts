/** Validation and recompression rules for produced batches, derived from topic settings. */
import { unreachable } from "../../base/errors.ts";
import type { TopicSettingValues } from "../../config/topic_settings.ts";
import { Compression } from "../../protocol/records/batch.ts";
import type { PrepareBatchParams } from "../../protocol/records/prepare_batch.ts";
import type { ProduceRules } from "../../protocol/records/validate.ts";
import type { Topic } from "./topic_registry.ts";

const codecs: Readonly<Record<string, Compression>> = {
  uncompressed: Compression.none,
  gzip: Compression.gzip,
  snappy: Compression.snappy,
  lz4: Compression.lz4,
  zstd: Compression.zstd,
};

/** Returns the topic's storage codec, or null if it keeps the producer's. */
export function storedCodec(settings: TopicSettingValues): Compression | null {
  return codecs[settings["compression.type"]] ?? null;
}

/** Returns the topic's compression level (KIP-390); undefined for the library default or a codec without levels. */
function levelOf(settings: TopicSettingValues, codec: Compression): number | undefined {
  switch (codec) {
    case Compression.gzip: {
      const level = settings["compression.gzip.level"];
      return level === -1 ? undefined : level;
    }
    case Compression.zstd:
      return settings["compression.zstd.level"];
    case Compression.none:
    case Compression.snappy:
    case Compression.lz4:
      return undefined;
    default:
      return unreachable(codec);
  }
}

/** Returns the validation and recompression rules for one partition of a Produce request. */
export function prepareParamsFor(
  topic: Topic,
  partition: number,
  request: { readonly apiVersion: number; readonly nowMs: number },
): PrepareBatchParams {
  const codec = storedCodec(topic.settings);
  return {
    rules: rulesOf(topic, partition, request),
    recompression: codec === null ? null : { codec, level: levelOf(topic.settings, codec) },
  };
}

function rulesOf(
  { name, settings }: Topic,
  partition: number,
  { apiVersion, nowMs }: { readonly apiVersion: number; readonly nowMs: number },
): ProduceRules {
  return {
    apiVersion,
    partition: `${name}-${partition}`,
    nowMs,
    maxMessageBytes: settings["max.message.bytes"],
    maxRecordBytes: settings["max.decompressed.message.bytes"],
    timestampType: settings["message.timestamp.type"] === "LogAppendTime" ? "logAppendTime" : "createTime",
    timestampBeforeMaxMs: settings["message.timestamp.before.max.ms"],
    timestampAfterMaxMs: settings["message.timestamp.after.max.ms"],
    requiresKeys: settings["cleanup.policy"].includes("compact"),
  };
}
