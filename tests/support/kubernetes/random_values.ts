/** Generates values of the chart from its schema. */
import schema from "../../../deploy/helm/kaas/values.schema.json" with { type: "json" };
import type { SeededRandom } from "../simulation/seeded_random.ts";
import type { Manifest } from "./manifests.ts";

/** Includes words that YAML does not read as strings, and names near the length limits. */
const words = [
  ...["", "no", "true", "null", "123", "1e3", "a.b", "a: b", "#x", "orders", "x-1", "data", "/export/a b", "10Gi"],
  ...["a".repeat(40), "a".repeat(41), `sha256:${"0".repeat(64)}`],
];

const expressions = { matchExpressions: [{ key: "zone", operator: "In", values: ["a"] }] };
const podTerm = { topologyKey: "zone", labelSelector: expressions };

/** Sample values for fields that the schema does not constrain, mostly because Kubernetes defines them. */
const samples: Record<string, Manifest[]> = {
  settings: [{ "log.retention.ms": 86400000 }, { "auto.create.topics.enable": false }, { "num.partitions": "6" }],
  resources: [{ limits: { cpu: 2 } }, { requests: { cpu: 0.25, memory: "100Mi" } }],
  nodeAffinity: [{ requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [expressions] } }],
  podAffinity: [{ requiredDuringSchedulingIgnoredDuringExecution: [podTerm] }],
  podAntiAffinity: [{ preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, podAffinityTerm: podTerm }] }],
  tolerations: [[{ key: "data", operator: "Exists" }]],
  topologySpreadConstraints: [[{ maxSkew: 2, topologyKey: "zone", whenUnsatisfiable: "DoNotSchedule" }]],
  extraVolumes: [[{ name: "scratch", emptyDir: {} }]],
  extraVolumeMounts: [[{ name: "scratch", mountPath: "/scratch" }], [{ name: "data", mountPath: "/other" }]],
  valueFrom: [undefined],
  externalFrom: [[{ ipBlock: { cidr: "10.0.0.0/8" } }]],
  authorization: [{}, {}, {}, { type: "simple", superUsers: ["CN=admin"] }],
  backup: [{ url: "s3://bucket/a", secretName: "123" }, {}],
  // A standby has no brokers to check.
  standby: [{ enabled: false }, { acceptDataLoss: true }],
  nodePort: [30_000],
};

/** Returns a value that is valid by the schema `node`. */
export function randomValues(random: SeededRandom, node: Manifest = schema): Manifest {
  if (node.$ref !== undefined) {
    return randomValues(random, (schema.definitions as Manifest)[node.$ref.split("/").pop()]);
  }
  if (node.enum !== undefined) return random.pick(node.enum);
  switch (random.pick([node.type].flat())) {
    case "null":
      return null;
    case "boolean":
      return random.chance(0.5);
    case "integer":
      return random.pick([node.minimum, node.minimum + 1, node.minimum + 2, node.maximum ?? 9]);
    case "string":
      return random.pick(words.filter((word) => word.length >= (node.minLength ?? 0) && word.match(node.pattern)));
    case "array":
      return Array.from({ length: random.between(node.minItems ?? 0, 2) }, () => randomValues(random, node.items));
  }
  const fields = node.properties ?? (node.additionalProperties ? { "example.org/x": node.additionalProperties } : {});
  const names = Object.keys(fields).filter((name) => node.required?.includes(name) || random.chance(0.45));
  return Object.fromEntries(
    names.map((name) => [name, name in samples ? random.pick(samples[name]) : randomValues(random, fields[name])]),
  );
}
