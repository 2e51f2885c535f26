/**
 * A KafkaTopic that adopts a topic must not undo what protects its records: the limits that a restore or an import has
 * lifted, and the source's retention, which an import turns into settings of the topic. Such a setting is kept until
 * somebody changes it, on the topic or in the resource. Pure.
 */

import type { KeptSettings, Settings } from "./topic_admin.ts";

const PROTECTING = ["retention.ms", "retention.bytes", "cleanup.policy"];

/**
 * Returns the settings that the topic keeps against the spec.
 * @param before the last result for this topic; undefined if the resource is adopting it
 */
export function keptSettings(before: KeptSettings | undefined, topic: Settings, spec: Settings): KeptSettings {
  const kept = PROTECTING.flatMap((name) => {
    const now = { value: topic.get(name), wanted: spec.get(name) };
    if (now.value === undefined || now.value === now.wanted) return [];
    const isKept = before === undefined
      ? now.wanted === undefined || now.value === "-1"
      : before[name]?.value === now.value && before[name].wanted === now.wanted;
    return isKept ? [[name, now]] : [];
  });
  return Object.fromEntries(kept);
}
