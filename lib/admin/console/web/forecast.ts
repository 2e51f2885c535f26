/** Forecasts when the volume is full. Each topic grows at its present rate, until retention deletes as much as arrives. */

import type { TopicSummary } from "../api.ts";

/** Retention deletes whole segments, so a partition can exceed its limit by one. Compaction is not predictable. */
function largestSize({ retention, partitionCount }: TopicSummary, bytesPerMs: number): number {
  if (!retention?.policy.includes("delete")) return Infinity;
  const { ms, bytes, segmentMs, segmentBytes } = retention;
  return Math.min(ms < 0 ? Infinity : ms * bytesPerMs, bytes < 0 ? Infinity : bytes * partitionCount) +
    Math.min(segmentMs * bytesPerMs, segmentBytes * partitionCount);
}

/** Returns the ms until the topics have grown by `freeBytes`; Infinity if they level off before. */
export function msUntilFull(topics: readonly TopicSummary[], freeBytes: number): number {
  const growing = topics.filter(({ rates }) => rates?.bytesIn).map((topic) => {
    const rate = topic.rates!.bytesIn / 1000;
    return { rate, forMs: Math.max(0, largestSize(topic, rate) - (topic.bytes ?? 0)) / rate };
  });
  let total = growing.reduce((sum, { rate }) => sum + rate, 0);
  let left = freeBytes;
  for (const { rate, forMs } of growing.sort((a, b) => a.forMs - b.forMs)) {
    if (left <= total * forMs) return left / total;
    left -= rate * forMs;
    total -= rate;
  }
  return Infinity;
}
