/** TrySettingsChange: alters a copy of the settings, and describes topics or this broker with each of the two. */

import { ErrorCode, isRefusal, type Refusal } from "../../../base/errors.ts";
import { alterBroker } from "../../../cluster/broker_alteration.ts";
import { type Alteration, AlterOperation } from "../../../config/alteration.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { describeBrokerConfig, describeValues } from "../../../config/description.ts";
import { formatSetting } from "../../../config/setting.ts";
import { alterTopic } from "../../../config/topic_alteration.ts";
import { exactSetting, type TopicOverrides } from "../../../config/topic_config.ts";
import { topicSetting, type TopicSettingName } from "../../../config/topic_settings.ts";
import { trySettingsChangeRequest, trySettingsChangeResponse } from "../../../protocol/messages/try_settings_change.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";
import { configDenial, findConfigResource, ResourceType } from "./config_resources.ts";

type Request = ValueOf<typeof trySettingsChangeRequest>;

/** Commands ask for a handful. The answer has this many values twice for each topic. */
const MAX_SETTINGS = 16;
/** More than there are settings. */
const MAX_CHANGES = 1000;

export function trySettingsChangeHandler(
  broker: Pick<Broker, "config" | "nodeId" | "topics">,
): CheckingHandler<Request, InputOf<typeof trySettingsChangeResponse>> {
  return {
    request: trySettingsChangeRequest,
    response: trySettingsChangeResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    handle({ altered, changes, described, settings }, _, access) {
      if (settings.length > MAX_SETTINGS || changes.length > MAX_CHANGES) {
        return { errorCode: ErrorCode.INVALID_REQUEST, errorMessage: "too many settings" };
      }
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
      return { results };
    },
  };
}

function namesOf(resources: Request["altered"], wanted: number): Set<string> {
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
