/** `KAFKA_CREATE_TOPICS` of wurstmeister's image: the topics that a broker creates at its start, if they are missing. */

import { isRefusal } from "../../lib/base/errors.ts";
import { topicNameProblem } from "../../lib/cluster/topics/topic_name.ts";
import type { TopicSpec } from "../../lib/cluster/topics/topic_plan.ts";
import { parseOverrides } from "../../lib/config/topic_config.ts";

export const CREATE_TOPICS_VARIABLES = ["KAFKA_CREATE_TOPICS", "KAFKA_CREATE_TOPICS_SEPARATOR"];

/** Returns the topics that the variables name, and adds to `problems` for each invalid one. */
export function topicsToCreate(environment: Readonly<Record<string, string>>, problems: string[]): TopicSpec[] {
  const [list = "", separator] = CREATE_TOPICS_VARIABLES.map((name) => environment[name]);
  // The image gives the separator to a shell, so compose files write a line break as $'\n'.
  const entries = list.split(separator?.replace(/^\$+'\\n'$/, "\n") || ",").map((entry) => entry.trim());
  return entries.filter((entry) => entry !== "").flatMap((entry) => {
    const spec = specOf(entry);
    if (typeof spec !== "string") return spec;
    problems.push(`KAFKA_CREATE_TOPICS: ${entry}: ${spec}`);
    return [];
  });
}

/** Returns the topic, or what is wrong with the entry. */
function specOf(entry: string): TopicSpec | string {
  const [, name, partitions, replicas, policy] = /^([^:]*):([1-9]\d{0,3}):([1-9]\d{0,3})(?::(.*))?$/.exec(entry) ?? [];
  if (name === undefined) return "expected NAME:PARTITIONS:REPLICAS[:CLEANUP_POLICY], such as orders:3:1";
  // The image puts the policy on the command line of kafka-topics, so compose files append more settings to it.
  const texts = policy ? `cleanup.policy=${policy}`.split(/\s+--config[=\s]\s*/) : [];
  const configs = texts.map((text) => ({ name: text.split("=")[0], value: text.slice(text.indexOf("=") + 1) }));
  const overrides = parseOverrides(new Map(configs.map(({ name, value }) => [name, value])));
  return topicNameProblem(name) ?? (isRefusal(overrides) ? overrides.message : null) ??
    { name, numPartitions: Number(partitions), replicationFactor: Number(replicas), assignments: [], configs };
}
