/** TrySettingsChange: alters a copy of the settings, and describes topics or this broker with each of the two. */

import { isRefusal, type Refusal } from "../../../base/errors.ts";
import { alterBroker } from "../../../cluster/broker_alteration.ts";
import { type Alteration, AlterOperation } from "../../../config/alteration.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { describeBrokerConfig, describeValues } from "../../../config/description.ts";
import { formatSetting } from "../../../config/setting.ts";
import { alterTopic } from "../../../config/topic_alteration.ts";
import { exactSetting, type TopicOverrides } from "../../../config/topic_config.ts";
import { topicSetting, type TopicSettingName } from "../../../config/topic_settings.ts";
import type { Order } from "../../../operations/table.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";
import { configDenial, findConfigResource, ResourceType } from "./config_resources.ts";

export function trySettingsChange(broker: Broker): Handlers["TrySettingsChange"] {
  return ({ altered, changes, described, settings }, { access }) => {
    const alteration: Alteration = {
      kind: "incremental",
      changes: changes.map((one) => ({
        ...one,
        operation: one.value === null ? AlterOperation.DELETE : AlterOperation.SET,
      })),
    };
    const [alteredTopics, describedTopics] = [altered, described].map((all) => namesOf(all, ResourceType.TOPIC));
    const { config } = broker;
    let changed = config;
    for (const name of namesOf(altered, ResourceType.BROKER)) {
      const resource = findConfigResource(broker, ResourceType.BROKER, name);
      if (isRefusal(resource) || resource.kind !== "broker") continue;
      const own = config.altered(resource.layer);
      changed = changed.withAltered(
        resource.layer,
        unlessRefused(alterBroker(config, resource.layer, own, alteration), own),
      );
    }
    const sees = (type: number, name: string) => configDenial(access, "DescribeConfigs", type, name) === null;
    const results = [...describedTopics].flatMap((name) => {
      const topic = broker.topics.readable.get(name);
      if (topic === undefined || !sees(ResourceType.TOPIC, name)) return [];
      const own = topic.overrides;
      const after = alteredTopics.has(name) ? unlessRefused(alterTopic(broker, topic, alteration), own) : own;
      return [{ name, before: valuesOf(settings, config, own), after: valuesOf(settings, changed, after) }];
    });
    const name = String(broker.nodeId);
    if (namesOf(described, ResourceType.BROKER).has(name) && sees(ResourceType.BROKER, name)) {
      results.push({ name, before: valuesOf(settings, config), after: valuesOf(settings, changed) });
    }
    return results;
  };
}

function namesOf(resources: Order<"TrySettingsChange">["altered"], wanted: number): Set<string> {
  return new Set(resources.filter(({ type }) => type === wanted).map(({ name }) => name));
}

/** A refused change leaves the values as they are. */
function unlessRefused<Values extends object>(outcome: object | Refusal, present: Values): Values {
  return isRefusal(outcome) ? present : outcome as Values;
}

/** Without `overrides`, returns the broker's own settings and its defaults for topics. Secrets stay hidden. */
function valuesOf(keys: readonly string[], config: BrokerConfig, overrides?: TopicOverrides): (string | null)[] {
  return keys.map((key) => {
    const setting = topicSetting(key);
    if (setting) return formatSetting(setting, exactSetting(key as TopicSettingName, overrides ?? new Map(), config));
    return overrides ? null : describeBrokerConfig(config, { ...describeValues, keys: [key] }).at(0)?.value ?? null;
  });
}
