/**
 * Decides whether a topic is deleted with its KafkaTopic. When in doubt, the topic is kept.
 *
 * The policy in force is stored in the resource's status and in the topic's folder, so it outlives the KafkaCluster and
 * the controller. The folder also names the one resource whose deletion counts.
 */
import { KubeError, type KubeObject } from "../../api.ts";
import { suspensionOf } from "../shared/cluster_resources.ts";
import { notReady, statusOf } from "../shared/conditions.ts";
import {
  CLUSTER_LABEL,
  type DeletionPolicy,
  kafkaClusters,
  kafkaTopics,
  type TopicPolicy,
  topicPolicyOf,
} from "../shared/kinds.ts";
import type { OperatorContext } from "../shared/operator_context.ts";
import { emitEvent } from "../shared/reporting.ts";
import type { KeptSettings, ManagedTopic, TopicAdmin, TopicIdentity } from "./topic_admin.ts";
import { resourceForTopic, topicNameOf } from "./topic_changes.ts";

/** Returns Delete if at least one source says so, and none says anything else. */
function safest(...sources: unknown[]): DeletionPolicy {
  const known = sources.filter((one) => one !== undefined);
  return known.length > 0 && known.every((one) => one === "Delete") ? "Delete" : "Retain";
}

function ownPolicy({ spec }: KubeObject): DeletionPolicy | undefined {
  return (spec as { deletionPolicy?: DeletionPolicy } | undefined)?.deletionPolicy;
}

/** Records and applies deletion policies. */
export class TopicDeletion {
  constructor(
    private readonly context: OperatorContext,
    private readonly topics: TopicAdmin,
    private readonly policy: () => TopicPolicy,
  ) {}

  /**
   * Durably records that `resource` owns `topic`, and returns the policy in force. Only the resource or a KafkaCluster
   * can lift a recorded Retain.
   * @param keeping replaces the recorded settings that the topic keeps against the spec
   * @throws {DiskError}
   */
  async claim(resource: KubeObject, topic: TopicIdentity, keeping?: KeptSettings): Promise<DeletionPolicy> {
    const before = await this.topics.ownership(topic);
    const { deletionPolicy: general, isFromCluster } = this.policy();
    const recorded = isFromCluster ? [] : [before?.deletionPolicy, statusOf(resource).deletionPolicy];
    const deletionPolicy = ownPolicy(resource) ?? safest(general, ...recorded);
    // The deletion of a paused resource does not count, even if no controller sees that deletion.
    const owner = suspensionOf(resource) === null ? resource.metadata.uid ?? null : null;
    const isExplicit = ownPolicy(resource) !== undefined;
    const kept = keeping ?? before?.kept;
    const isSame = before?.owner === owner && before.deletionPolicy === deletionPolicy &&
      before.isExplicit === isExplicit && JSON.stringify(before.kept) === JSON.stringify(kept);
    if (!isSame) await this.topics.setOwnership(topic, { owner, deletionPolicy, isExplicit, kept });
    return deletionPolicy;
  }

  /**
   * Applies the recorded policy to the topics whose resources are gone without a trace. If no owner of any topic is left,
   * the resources were probably lost rather than deleted. All topics are then kept, also when some resources return.
   * @param undeclared the topics for which the watch has no resource, present or deleted
   * @throws to request a retry
   */
  async sweep(undeclared: readonly ManagedTopic[], sawDeletion: (uid: string) => boolean): Promise<void> {
    const { api, cluster, logger } = this.context;
    const orphans = [];
    for (const topic of undeclared) {
      const ownership = await this.topics.ownership(topic);
      if (ownership?.owner) orphans.push({ ...ownership, topic, uid: ownership.owner });
    }
    if (orphans.length === 0) return;
    const { items } = await api.list(kafkaTopics);
    const uids = new Set(items.map(({ metadata }) => metadata.uid));
    const named = new Set(items.map(topicNameOf));
    const hasSurvivor = await this.#ownsAny(items);
    for (const { topic, uid, deletionPolicy, isExplicit } of orphans) {
      const reason = uids.has(uid) || named.has(topic.name)
        ? "a KafkaTopic still names it"
        : sawDeletion(uid)
        ? "the resource was paused or relabelled"
        : !this.topics.canUndelete()
        ? "no controller observed the deletion, and the topic could not be undeleted"
        : hasSurvivor
        ? null
        : "all KafkaTopics have vanished at once";
      const { metadata, spec, ...kind } = resourceForTopic(topic, { [CLUSTER_LABEL]: cluster });
      const lost = {
        ...kind,
        metadata: { ...metadata, uid },
        spec: { ...spec as object, ...isExplicit && { deletionPolicy } },
      };
      if (reason !== null) logger.warn("keeping the topic of a KafkaTopic that is gone", { topic: topic.name, reason });
      await this.release(lost, reason);
    }
  }

  async #ownsAny(resources: readonly KubeObject[]): Promise<boolean> {
    for (const resource of resources) {
      const topic = this.topics.get(topicNameOf(resource));
      if (topic !== null && (await this.topics.ownership(topic))?.owner === resource.metadata.uid) return true;
    }
    return false;
  }

  /**
   * Deletes or releases the topic of a deleted resource. Idempotent.
   * @param reasonToKeep overrides the policy, unless it is null
   * @throws to request a retry
   */
  async release(resource: KubeObject, reasonToKeep: string | null): Promise<void> {
    const { logger, isActive } = this.context;
    const topic = await this.topics.read(topicNameOf(resource));
    const ownership = topic === null ? null : await this.topics.ownership(topic);
    if (topic === null || ownership === null || ownership.owner !== resource.metadata.uid) return;
    const deletionPolicy = ownPolicy(resource) ??
      safest(this.policy().deletionPolicy, ownership.deletionPolicy, statusOf(resource).deletionPolicy);
    const reason = this.#prohibition(deletionPolicy) ?? reasonToKeep ?? await this.#doubt(resource);
    if (!isActive()) throw new Error("this controller is no longer active");
    const fields = { topic: topic.name, resource: resource.metadata.name };
    if (reason !== null) {
      logger.info("keeping the topic of a deleted KafkaTopic", { ...fields, reason });
      return await this.topics.setOwnership(topic, { owner: null, deletionPolicy });
    }
    logger.info("deleting topic", fields);
    const refusal = await this.topics.delete(topic);
    if (refusal === null) return;
    await emitEvent(this.context, resource, notReady(refusal.reason, refusal.message));
    throw new Error(`cannot delete topic ${topic.name}: ${refusal.message}`);
  }

  /** Returns which setting forbids a deletion, or null. */
  #prohibition(policy: DeletionPolicy): string | null {
    if (policy === "Retain") return "its deletion policy is Retain";
    return this.topics.mayDelete() ? null : "delete.topic.enable is false, or its value is not known for every broker";
  }

  /**
   * Returns a reason to doubt that the resource was deleted in order to delete its topic, or null. Resources are also
   * deleted with their namespace or CRD. That shows in the API server's refusal to create them again, as does the
   * removal of the controller's Role.
   */
  async #doubt(resource: KubeObject): Promise<string | null> {
    const { api, cluster } = this.context;
    const { apiVersion, kind, spec, metadata: { name, uid, labels } } = resource;
    try {
      const present = await api.get(kafkaTopics, name);
      if (present?.metadata.uid === uid) return "the resource still exists";
      if (present !== null && ownPolicy(present) === "Retain") return "the resource was created again with Retain";
      if (ownPolicy(resource) === undefined) {
        // The watch of the KafkaCluster may be behind that of the topics.
        const { items } = await api.list(kafkaClusters, { fieldSelector: `metadata.name=${cluster}` });
        if (items.some((one) => topicPolicyOf(one)?.deletionPolicy !== "Delete")) {
          return "the KafkaCluster's deletion policy is Retain";
        }
      }
      await api.dryRun.create(kafkaTopics, { apiVersion, kind, metadata: { name, labels }, spec });
      return null;
    } catch (error) {
      if (!(error instanceof KubeError) || error.isTransient) throw error;
      return error.isConflict ? null : error.message;
    }
  }
}
