/**
 * DescribeConfigs: the settings of topics, groups, brokers and loggers, with sources and synonyms (KIP-226), and since
 * version 3 types and documentation (KIP-569). Unknown setting names are omitted from the response. An empty list
 * of names selects all settings, like null.
 */

import { ErrorCode, isRefusal, type Refusal } from "../../../base/errors.ts";
import { REPORT_KEY } from "../../../cluster/membership/cluster_report.ts";
import { unknownTopic } from "../../../cluster/topics/topic_name.ts";
import {
  describeBrokerConfig,
  describeBrokerDefaults,
  type DescribedConfig,
  describeGroupConfig,
  type DescribeRequest,
  describeSubscription,
  describeTopicConfig,
  describeUnknown,
} from "../../../config/description.ts";
import { describeLogger } from "../../../config/logger_config.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../protocol/messages/describe_configs.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { subscriptionSettings } from "../../metrics/client_subscriptions.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";
import { allResourceTypes, configDenial, type ConfigResource, findConfigResource } from "./config_resources.ts";

type DescribeConfigsRequest = ValueOf<typeof describeConfigsRequest>;
type DescribeConfigsResponse = InputOf<typeof describeConfigsResponse>;
type DescribingBroker = Pick<Broker, "cluster" | "config" | "configStore" | "logger" | "nodeId" | "topics">;

export function describeConfigsHandler(
  broker: DescribingBroker,
): CheckingHandler<DescribeConfigsRequest, DescribeConfigsResponse> {
  return {
    request: describeConfigsRequest,
    response: describeConfigsResponse,
    largeReplies: true,
    isRepeatable: true,
    handle(request, _, access) {
      const { includeSynonyms, includeDocumentation } = request;
      // As in Kafka, one unknown type fails the whole request.
      const unknown = request.resources.find(({ resourceType }) => !allResourceTypes.includes(resourceType));
      const describeOne = describerFor(broker);
      const results = request.resources.map(({ resourceType, resourceName, configurationKeys }) => {
        const type = unknown?.resourceType ?? resourceType;
        const resource = configDenial(access, "DescribeConfigs", type, resourceName) ??
          findConfigResource(broker, type, resourceName);
        const keys = configurationKeys?.length === 0 ? null : configurationKeys;
        const spec = { keys, includeSynonyms, includeDocumentation };
        // The report can be large, so a request gets it once at most.
        const wantsReport = keys?.[0] === REPORT_KEY && request.resources.length === 1;
        const configs = isRefusal(resource)
          ? resource
          : wantsReport && resource.kind === "broker"
          ? describeReport(broker)
          : describeOne(resource, spec);
        return isRefusal(configs)
          ? { errorCode: configs.errorCode, errorMessage: configs.message, resourceType, resourceName, configs: [] }
          : { errorCode: ErrorCode.NONE, errorMessage: null, resourceType, resourceName, configs };
      });
      return { throttleTimeMs: 0, results };
    },
  };
}

/** Describes the resources of one request. A repeated resource counts in full towards the limit on repeats. */
function describerFor(broker: DescribingBroker) {
  const answers = new RepeatedKeyResponses();
  const seen = new Set<string>();
  return (resource: ConfigResource, spec: DescribeRequest): DescribedConfig[] | Refusal => {
    const key = answerKey(broker, resource);
    if (spec.keys !== null && !seen.has(key)) {
      seen.add(key);
      return describe(broker, resource, spec);
    }
    const all = answers.of(key, () => describe(broker, resource, { ...spec, keys: null }));
    const wanted = new Set(spec.keys);
    return spec.keys === null || isRefusal(all) ? all : all.filter(({ name }) => wanted.has(name));
  };
}

/** Resources with equal keys have equal settings. All unconfigured groups or subscriptions share the defaults. */
function answerKey({ config }: DescribingBroker, resource: ConfigResource): string {
  if (resource.kind === "logger") return resource.kind;
  if (resource.kind === "broker") return resource.layer;
  const { kind, name, invalidName } = resource;
  const overrides = kind === "group" ? config.groupOverrides : config.clientSubscriptions;
  return kind === "topic" || invalidName !== null || overrides.has(name) ? `${kind} ${name}` : kind;
}

function describeReport({ cluster }: DescribingBroker): DescribedConfig[] {
  return cluster.report().map((entry, at) => ({
    name: `${REPORT_KEY}.${at}`,
    value: JSON.stringify(entry),
    readOnly: true,
    isDefault: false,
    isSensitive: false,
    configSource: 0,
    configType: 0,
    synonyms: [],
    documentation: null,
  }));
}

function describe(
  { config, configStore, logger, topics }: DescribingBroker,
  resource: ConfigResource,
  spec: DescribeRequest,
): DescribedConfig[] | Refusal {
  switch (resource.kind) {
    case "logger":
      return describeLogger(logger, spec);
    case "group":
      return resource.invalidName ?? describeGroupConfig(resource.name, config, spec);
    case "subscription":
      return resource.invalidName ??
        describeSubscription(subscriptionSettings, config.clientSubscriptions.get(resource.name), spec);
    case "topic": {
      const topic = topics.readable.get(resource.name);
      return topic === undefined
        ? resource.invalidName ?? unknownTopic(resource.name)
        : describeTopicConfig(topic, config, spec);
    }
    case "broker": {
      const { layer } = resource;
      const known = layer === "dynamic-broker"
        ? describeBrokerConfig(config, spec)
        : describeBrokerDefaults(config, spec);
      return [...known, ...describeUnknown(configStore.unknownNames(layer), spec)];
    }
  }
}
