/**
 * The resources whose settings can be described and altered: topics, groups, this broker (by id), all brokers (the
 * empty name), this broker's logger, and subscriptions to client metrics.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { alterBroker, withoutTlsReloads } from "../../../cluster/broker_alteration.ts";
import type { AlteredLayer } from "../../../cluster/broker_config_store.ts";
import { OFFSETS_TOPIC, topicNameProblem, unknownTopic } from "../../../cluster/topics/topic_name.ts";
import { type Alteration, ambiguousChanges, changesOf, type ConfigOverrides } from "../../../config/alteration.ts";
import { alterGroup } from "../../../config/group_config.ts";
import { alterLogger } from "../../../config/logger_config.ts";
import { alterTopic } from "../../../config/topic_alteration.ts";
import { type ConfiguredTopic, effectiveSettings } from "../../../config/topic_config.ts";
import type { AclOperation } from "../../../security/authorization/acl.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { alterSubscription } from "../../metrics/client_subscriptions.ts";
import { repeatedKeys } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Kafka's resource type codes. */
export const ResourceType = { TOPIC: 2, BROKER: 4, BROKER_LOGGER: 8, CLIENT_METRICS: 16, GROUP: 32 } as const;

/** All values of {@link ResourceType}. */
export const allResourceTypes: readonly number[] = Object.values(ResourceType);

/** A resource. A topic or group may not exist, or have an invalid name. */
export type ConfigResource =
  | { readonly kind: "topic" | "group" | "subscription"; readonly name: string; readonly invalidName: Refusal | null }
  | { readonly kind: "broker"; readonly layer: AlteredLayer }
  | { readonly kind: "logger" };

/** The parts of the broker needed to alter settings. */
export type ConfiguredBroker = Pick<
  Broker,
  "authentication" | "config" | "configStore" | "logger" | "nodeId" | "topics"
>;

const NO_DEFAULT_RESOURCE = refuse(ErrorCode.INVALID_REQUEST, "only brokers have a resource with the empty name");
const NO_OFFSETS_SETTINGS = refuse(
  ErrorCode.INVALID_TOPIC_EXCEPTION,
  `the internal topic ${OFFSETS_TOPIC} has no settings to change, since kaas keeps offsets elsewhere; it is safe to skip`,
);

/** Returns the resource of this type and name, or an error. */
export function findConfigResource(
  broker: Pick<Broker, "nodeId">,
  type: number,
  name: string,
): ConfigResource | Refusal {
  switch (type) {
    case ResourceType.TOPIC: {
      const problem = topicNameProblem(name);
      return {
        kind: "topic",
        name,
        invalidName: problem === null ? null : refuse(ErrorCode.INVALID_TOPIC_EXCEPTION, problem),
      };
    }
    case ResourceType.BROKER:
      return findBroker(broker.nodeId, name);
    case ResourceType.BROKER_LOGGER:
      return findLogger(broker.nodeId, name);
    case ResourceType.CLIENT_METRICS:
      return { kind: "subscription", name, invalidName: name === "" ? NO_DEFAULT_RESOURCE : null };
    case ResourceType.GROUP:
      return { kind: "group", name, invalidName: name === "" ? NO_DEFAULT_RESOURCE : null };
    default:
      return refuse(ErrorCode.INVALID_REQUEST, `resources of type ${type} have no settings`);
  }
}

/** Returns the error for a caller that lacks the right. Settings of brokers and loggers belong to the cluster. */
export function configDenial(access: Access, operation: AclOperation, type: number, name: string): Refusal | null {
  if (!allResourceTypes.includes(type)) return null;
  const kind = type === ResourceType.TOPIC ? "topic" : type === ResourceType.GROUP ? "group" : null;
  const errorCode = kind === null ? access.check(operation, "cluster") : access.check(operation, kind, name);
  return errorCode === ErrorCode.NONE ? null : refuse(errorCode, "Authorization failed.");
}

function findBroker(nodeId: number, name: string): ConfigResource | Refusal {
  if (name === "") return { kind: "broker", layer: "dynamic-default" };
  if (!/^\d{1,10}$/.test(name)) {
    return refuse(
      ErrorCode.INVALID_REQUEST,
      `the broker resource name must be a broker id or "", not ${JSON.stringify(name)}`,
    );
  }
  if (Number(name) === nodeId) return { kind: "broker", layer: "dynamic-broker" };
  return refuse(ErrorCode.INVALID_REQUEST, `this is broker ${nodeId}; send the request to broker ${name}`);
}

function findLogger(nodeId: number, name: string): ConfigResource | Refusal {
  return Number(name) === nodeId && /^\d{1,10}$/.test(name)
    ? { kind: "logger" }
    : refuse(ErrorCode.INVALID_REQUEST, `this is broker ${nodeId}; no logger for broker ${JSON.stringify(name)}`);
}

/** One resource's part of an alter request. */
export interface AlterationRequest {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly alteration: Alteration;
}

/** One resource's part of the response. */
export interface AlterationResult {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
  readonly resourceType: number;
  readonly resourceName: string;
}

/** Alters each resource, or only validates. A resource that is listed more than once is rejected. */
export function alterEach(
  broker: ConfiguredBroker,
  specs: readonly AlterationRequest[],
  validateOnly: boolean,
  access: Access,
): Promise<AlterationResult[]> {
  const repeated = repeatedKeys(specs, keyOf);
  return new YieldingItems().map(specs, async (spec) => {
    const { resourceType, resourceName, alteration } = spec;
    const resource = !repeated.has(keyOf(spec))
      ? resourceToAlter(broker, spec, access)
      : refuse(ErrorCode.INVALID_REQUEST, "each resource must be named once only");
    const refusal = isRefusal(resource)
      ? resource
      : await alterResource(broker, resource, { alteration, validateOnly });
    if (refusal === null && !validateOnly && !isRefusal(resource)) {
      const settings = changesOf(alteration).map(({ name }) => name).join();
      access.changed("settings changed", { resource: resource.kind, name: resourceName, settings });
    }
    return {
      errorCode: refusal === null ? ErrorCode.NONE : refusal.errorCode,
      errorMessage: refusal === null ? null : refusal.message,
      resourceType,
      resourceName,
    };
  });
}

/** As in Kafka, the form of a request is checked before the caller's rights. That reveals nothing about the resource. */
function resourceToAlter(
  broker: ConfiguredBroker,
  { resourceType, resourceName, alteration }: AlterationRequest,
  access: Access,
): ConfigResource | Refusal {
  if (resourceType === ResourceType.BROKER_LOGGER && alteration.kind === "replace") {
    return refuse(ErrorCode.INVALID_REQUEST, "log levels can only be altered with IncrementalAlterConfigs");
  }
  return ambiguousChanges(changesOf(alteration)) ?? configDenial(access, "AlterConfigs", resourceType, resourceName) ??
    findConfigResource(broker, resourceType, resourceName);
}

function keyOf({ resourceType, resourceName }: AlterationRequest): string {
  return `${resourceType} ${resourceName}`;
}

/** Alters a resource durably, or only validates the change. Returns an error or null. */
async function alterResource(
  broker: ConfiguredBroker,
  resource: ConfigResource,
  { alteration, validateOnly }: { readonly alteration: Alteration; readonly validateOnly: boolean },
): Promise<Refusal | null> {
  const { config, configStore, topics } = broker;
  switch (resource.kind) {
    case "logger":
      return alterLogger(broker.logger, changesOf(alteration), validateOnly);
    case "broker": {
      const { rest, reloadsTls } = withoutTlsReloads(config, alteration);
      const problems = reloadsTls ? await broker.authentication.reloadTls() : [];
      if (problems.length > 0) return refuse(ErrorCode.INVALID_REQUEST, problems.join("; "));
      const alter = (own: ConfigOverrides) => alterBroker(config, resource.layer, own, rest);
      return validateOnly
        ? refusalIn(alter(config.altered(resource.layer)))
        : await configStore.alter(resource.layer, alter);
    }
    case "group": {
      const alter = (own: ConfigOverrides = new Map()) => alterGroup(config, own, alteration, resource.invalidName);
      return validateOnly
        ? refusalIn(alter(config.groupOverrides.get(resource.name)))
        : await configStore.alterGroup(resource.name, alter);
    }
    case "subscription": {
      const alter = (own: ConfigOverrides = new Map()) => alterSubscription(own, alteration, resource.invalidName);
      return validateOnly
        ? refusalIn(alter(config.clientSubscriptions.get(resource.name)))
        : await configStore.alterSubscription(resource.name, alter);
    }
    case "topic": {
      const invalidName = resource.name === "" ? NO_DEFAULT_RESOURCE : resource.invalidName;
      const alter = (present: ConfiguredTopic) => alterTopic(broker, present, alteration, invalidName);
      if (resource.name === OFFSETS_TOPIC) {
        // kafka-reassign-partitions sets and clears throttles on all topics of a plan. They have no effect in kaas.
        if (!altersOnlyThrottles(alteration)) return NO_OFFSETS_SETTINGS;
        return refusalIn(alter(topics.readable.get(resource.name)!));
      }
      const topic = topics.get(resource.name);
      if (topic !== undefined) return refusalIn(validateOnly ? alter(topic) : await topics.configure(topic, alter));
      // Kafka validates the settings before it looks for the topic.
      const overrides = new Map();
      return refusalIn(alter({ overrides, settings: effectiveSettings(overrides, config) })) ??
        unknownTopic(resource.name);
    }
  }
}

function altersOnlyThrottles(alteration: Alteration): boolean {
  return alteration.kind === "incremental" &&
    alteration.changes.every(({ name }) => name.endsWith(".replication.throttled.replicas"));
}

function refusalIn(outcome: object): Refusal | null {
  return isRefusal(outcome) ? outcome : null;
}
