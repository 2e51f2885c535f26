/** The rule for the settings of topics, groups and brokers: each difference that applications could notice is named. */

import { parseGiven } from "../../../backup/restored_settings.ts";
import { shellWord } from "../../../base/advice.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { configFile } from "../../../cluster/topics/topic_files.ts";
import { scopedTreatment } from "../../../config/listener_scope.ts";
import { formatSetting } from "../../../config/setting.ts";
import { brokerSetting } from "../../../config/settings.ts";
import { overridesFromJson } from "../../../config/topic_config.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { partitionKey } from "../../../partition_state.ts";
import { consumerGroupDescribeRequest } from "../../../protocol/messages/consumer_group_describe.ts";
import { describeBrokerConfigs, describeConfigs, ResourceType } from "../../operations/configs.ts";
import type { Observation, ObservedGroup } from "./activity.ts";
import { type Finding, findings } from "./findings.ts";
import type { Sides } from "./target.ts";

const AT_ONCE = 32;
const SHARE_RESET = "share.auto.offset.reset";
/** The broker settings that change what clients see. The defaults for topics become settings of each imported topic. */
const FOR_CLIENTS = /^(auto\.create|delete\.topic|num\.partitions|offsets?|transaction(al)?|producer|group)\b/;

export async function compareSettings(sides: Sides): Promise<Finding[]> {
  const [topics, groups, brokers] = await Promise.all([topicNotes(sides), groupFindings(sides), brokerNotes(sides)]);
  return [...findings("note", topics), ...groups, ...findings("note", brokers)];
}

async function topicNotes({ options: { disk, dataFolder }, plan }: Sides): Promise<string[]> {
  const notes = await mapLimited([...plan.settings], AT_ONCE, async ([topic, { configs, dropped }]) => {
    const notes = dropped.length > 0 ? [`Not imported: ${dropped.join(", ")} of the topic ${topic}.`] : [];
    if (!plan.published.has(topic)) return notes;
    const { overrides } = overridesFromJson((await configFile(disk, `${dataFolder}/${topic}`).read()).value ?? {});
    for (const [name, value] of parseGiven(configs)) {
      const own = overrides.get(name);
      const remedy = name.startsWith("retention.") && own === -1
        ? ` Once the imported records may be deleted:\n  kaas topics alter ${topic} --config ${name}=${value}`
        : "";
      notes.push(
        ...difference(`${name} of the topic ${topic}`, String(value), own?.toString()).map((text) => text + remedy),
      );
    }
    return notes;
  });
  return notes.flat();
}

/** A group's settings also apply to its other topics, so they are left to the operator. */
async function groupFindings({ options: { source }, watch, target: { running } }: Sides): Promise<Finding[]> {
  // Groups have had settings since KIP-848.
  if (!await source.serves(consumerGroupDescribeRequest)) return [];
  const denied: string[] = [];
  const found = await mapLimited(watch.after.groups, AT_ONCE, async (group): Promise<Finding[]> => {
    const { groupId } = group;
    const theirs = await groupSettings(source.client, groupId).catch((error) => {
      if (!(error instanceof BrokerRefusal)) throw error;
      return error.code === ErrorCode.INVALID_REQUEST ? [] : null;
    });
    if (theirs === null) {
      denied.push(groupId);
      return skippedBacklog(watch.after, group, `comparing ${SHARE_RESET} needs the right DescribeConfigs on it`);
    }
    const own = running && theirs.length > 0 ? await groupSettings(running.client, groupId) : [];
    const lacking = theirs.filter((one) => !own.includes(one));
    if (lacking.length === 0) return [];
    const flags = lacking.map((one) => `--set ${shellWord(one)}`);
    const command = `kaas configs alter --group ${shellWord(groupId)} ${flags.join(" ")}`;
    const lacksReset = lacking.some((one) => one.startsWith(`${SHARE_RESET}=`) && !one.endsWith("=latest"));
    return [
      { kind: "note", text: `Not imported: the settings of the group ${groupId}. To set them:\n  ${command}` },
      ...lacksReset ? skippedBacklog(watch.after, group, `run "${command}"`) : [],
    ];
  });
  const notes = denied.length > 0 ? [notCompared(`the groups ${denied.sort().join(", ")}`)] : [];
  return [...found.flat(), ...findings("note", notes)];
}

/** Finds records that a share group gets or skips by its {@link SHARE_RESET} alone. */
function skippedBacklog({ bounds }: Observation, { groupId, unstarted }: ObservedGroup, advice: string): Finding[] {
  const key = unstarted.map(partitionKey).find((key) => bounds.get(key)!.startOffset < bounds.get(key)!.endOffset);
  if (key === undefined) return [];
  const text = `the share group ${groupId} has no start offset in ${key}, and may skip its backlog; ${advice}`;
  return [{ kind: "risk", text }];
}

/** Returns what is set on the group itself, as `NAME=VALUE`. */
async function groupSettings(client: ClusterClient, groupId: string): Promise<string[]> {
  const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.group, name: groupId }]);
  return configs.filter(({ source }) => source === "group").map(({ name, value }) => `${name}=${value}`);
}

async function brokerNotes({ options: { source }, target: { running } }: Sides): Promise<string[]> {
  const described = await describeBrokerConfigs(source.client).catch((error) =>
    error instanceof BrokerRefusal ? null : Promise.reject(error)
  );
  if (described === null) return [notCompared("the cluster")];
  return [...described].flatMap(([name, theirs]) => {
    const scoped = scopedTreatment(name, theirs.value);
    if (scoped?.kind === "refused") return [`Not imported: ${name} of the brokers (${scoped.reason}).`];
    const setting = brokerSetting(name);
    const own = running?.brokers[0].settings.get(name);
    const isSet = theirs.source !== "default" || (own !== undefined && own.source !== "default");
    if (!isSet || !FOR_CLIENTS.test(name) || setting?.effect !== "applied" || theirs.value === null) return [];
    return difference(`${name} of the brokers`, theirs.value, own ? own.value : formatSetting(setting));
  });
}

function difference(setting: string, theirs: string, own: string | null | undefined): string[] {
  return theirs === own ? [] : [`${setting} is ${theirs} at the source, and ${own ?? "not set"} in kaas.`];
}

function notCompared(resources: string): string {
  return `Not compared: the settings of ${resources}, on which this user lacks the right DescribeConfigs.`;
}
