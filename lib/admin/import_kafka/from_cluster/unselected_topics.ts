/** The rule for topics that are not selected: each step names those that no cut-over has brought to kaas. */

import type { ObservedGroup } from "./activity.ts";
import { type Finding, findings } from "./findings.ts";
import type { Plan } from "./plan.ts";
import { copiedTopics, standingsOf, type Volume } from "./topic_copy.ts";

/** A team's few topics may be among thousands. Topics with a remark are always named. */
const MAX_OTHER_NAMES = 50;
/** Kafka Streams names its internal topics with the application's ID, which is also its group's, and these endings. */
const STREAMS_ENDING = /-(changelog|repartition)$/;

/** @param groups those of the selected topics @throws {DiskError} */
export async function unselectedTopics(
  volume: Volume,
  { clusterId, unselected }: Plan,
  groups: readonly ObservedGroup[],
): Promise<Finding[]> {
  const standings = await standingsOf(volume, unselected);
  // The name alone proves nothing: an application that misses a topic in kaas may have created an empty one.
  const left = unselected.filter((name) => {
    const one = standings.get(name)!;
    return one.kind !== "published" || !one.publication.isFinal || one.publication.origin.clusterId !== clusterId;
  });
  const warnings = findings("warning", streamsWarnings(groups, unselected, new Set(left)));
  if (left.length === 0) return warnings;
  const copied = new Set(await copiedTopics(volume, { topics: left, excluded: [] }));
  const ofGroups = [];
  const withCopies = [];
  const others = [];
  for (const name of left) {
    const group = groups.find(({ groupId, allTopics }) => allTopics.has(name) || name.startsWith(`${groupId}-`));
    if (group) ofGroups.push(`${name} (group ${group.groupId}${copied.has(name) ? ", unpublished copy" : ""})`);
    else if (copied.has(name)) withCopies.push(`${name} (unpublished copy)`);
    else others.push(name);
  }
  const more = others.length > MAX_OTHER_NAMES ? ` and ${others.length - MAX_OTHER_NAMES} more` : "";
  const names = [...ofGroups, ...withCopies, ...others.slice(0, MAX_OTHER_NAMES)].join(", ") + more;
  const advice = copied.size > 0 ? " A copy keeps its space and its name in kaas until --discard --topics NAME." : "";
  return [{ kind: "note", text: `Not selected, and not imported: ${names}.${advice}` }, ...warnings];
}

/** @param left those of the unselected topics that kaas does not have */
function streamsWarnings(groups: readonly ObservedGroup[], unselected: readonly string[], left: Set<string>): string[] {
  const ofStreams = unselected.filter((name) => STREAMS_ENDING.test(name));
  return groups.flatMap(({ groupId }) => {
    const own = ofStreams.filter((name) => name.startsWith(`${groupId}-`));
    if (own.length === 0) return [];
    const danger = own.some((name) => left.has(name))
      ? `which loses its state unless ${groupId}-* is imported too`
      : `whose state was imported earlier and may be stale; select ${groupId}-* too, so that it is compared`;
    return `the group ${groupId} seems to be a Kafka Streams application, ${danger}`;
  });
}
