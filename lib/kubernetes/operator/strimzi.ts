/** Converts Strimzi's KafkaTopics and KafkaUsers. The specs are compatible; only the metadata changes. Pure. */
import * as z from "zod";
import { isInternalTopic } from "../../cluster/topics/topic_name.ts";
import { apiVersionOf, type KubeObject } from "../api.ts";
import { CLUSTER_LABEL, kafkaTopics, kafkaUsers } from "./shared/kinds.ts";
import { topicNameOf } from "./topics/topic_changes.ts";

const texts = z.record(z.string(), z.string()).default({});
const exported = z.object({
  apiVersion: z.string(),
  kind: z.string(),
  metadata: z.object({ name: z.string(), labels: texts, annotations: texts }),
  spec: z.looseObject({}).default({}),
});
const list = z.object({ items: z.array(z.unknown()) });

/** Labels and annotations that tie a resource to its former cluster, or to the tool that applied it. */
const formerOwner = /^(strimzi\.io\/cluster$|(kubectl\.kubernetes\.io|meta\.helm\.sh|argocd\.argoproj\.io)\/)/;

/**
 * Returns the resources for `cluster`, without namespaces.
 * @param documents resources, or lists of them
 * @param note called for each resource that is left out
 * @throws {Error} if a document is not a resource, or if there is nothing to convert
 */
export function convertStrimzi(
  documents: readonly unknown[],
  cluster: string,
  note: (text: string) => void,
): KubeObject[] {
  const resources: KubeObject[] = [];
  for (const item of documents.flatMap((document) => list.safeParse(document).data?.items ?? document ?? [])) {
    const { data } = exported.safeParse(item);
    if (data === undefined) throw new Error("not a Kubernetes resource; expected what kubectl get -o yaml prints");
    const { kind, spec, metadata: { name, labels, annotations } } = data;
    const reason = reasonToSkip(data);
    if (reason !== null) {
      note(`skipped ${kind} ${name}: ${reason}`);
      continue;
    }
    const metadata = {
      name,
      labels: { ...portable(labels), [CLUSTER_LABEL]: cluster },
      annotations: portable(annotations),
    };
    resources.push({ apiVersion: apiVersionOf(kafkaTopics), kind, metadata, spec });
  }
  if (resources.length === 0) throw new Error("found no KafkaTopic or KafkaUser of kafka.strimzi.io");
  return resources;
}

function reasonToSkip(resource: KubeObject): string | null {
  const { apiVersion, kind } = resource;
  if (!apiVersion.startsWith("kafka.strimzi.io/") || ![kafkaTopics.kind, kafkaUsers.kind].includes(kind)) {
    return "only Strimzi's KafkaTopics and KafkaUsers are converted";
  }
  const name = topicNameOf(resource);
  return isInternalTopic(name) || name.startsWith("__strimzi") ? `${name} is an internal topic` : null;
}

function portable(entries: Record<string, string>): Record<string, string> | undefined {
  const kept = Object.entries(entries).filter(([key]) => !formerOwner.test(key));
  return kept.length === 0 ? undefined : Object.fromEntries(kept);
}
