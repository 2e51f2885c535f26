import assert from "node:assert/strict";
import { nameOfEnvironment } from "../../../../../cli/setting_names.ts";
import { scopeOf } from "../../../../../lib/config/listener_scope.ts";
import type { KubeObject } from "../../../../../lib/kubernetes/api.ts";
import { clusterObjects, surplusServices } from "../../../../../lib/kubernetes/operator/cluster/cluster_objects.ts";
import { bootstrapAddresses, externalServices } from "../../../../../lib/kubernetes/operator/cluster/listeners.ts";
import type { BrokerView } from "../../../../../lib/kubernetes/operator/cluster/rollout.ts";
import { CLUSTER_LABEL, type ClusterSpec, parseCluster } from "../../../../../lib/kubernetes/operator/shared/kinds.ts";

function cluster(spec: Record<string, unknown> = {}): { resource: KubeObject; spec: ClusterSpec } {
  const resource: KubeObject = {
    apiVersion: "kaas.dev/v1alpha1",
    kind: "KafkaCluster",
    metadata: { name: "events", uid: "u-1" },
    spec: { storage: { size: "10Gi", class: "nfs" }, ...spec },
  };
  const parsed = parseCluster(resource);
  assert.ok("spec" in parsed, JSON.stringify(parsed));
  return { resource, spec: parsed.spec };
}

function objectsOf(spec: Record<string, unknown> = {}) {
  const { resource, spec: parsed } = cluster(spec);
  const objects = clusterObjects(resource, parsed, "kaas:1");
  const named = (kind: string, name: string) => {
    const found = objects.find(({ object }) => object.kind === kind && object.metadata.name === name);
    // deno-lint-ignore no-explicit-any -- objects of many kinds are looked into here
    return found?.object as any;
  };
  return { objects, named };
}

Deno.test("A KafkaCluster owns its Services, PodDisruptionBudget and StatefulSet, but not its volume claim", () => {
  const { objects, named } = objectsOf();
  assert.deepEqual(objects.map(({ object }) => `${object.kind} ${object.metadata.name}`), [
    "PersistentVolumeClaim events-data",
    "Service events-brokers",
    "Service events-bootstrap",
    "PodDisruptionBudget events-broker",
    "StatefulSet events-broker",
  ]);
  for (const { object } of objects) {
    const owners = object.metadata.ownerReferences?.map(({ uid }) => uid);
    assert.deepEqual(owners, object.kind === "PersistentVolumeClaim" ? undefined : ["u-1"]);
    assert.equal(object.metadata.labels?.[CLUSTER_LABEL], "events");
  }
  const claim = named("PersistentVolumeClaim", "events-data").spec;
  assert.deepEqual([claim.accessModes, claim.storageClassName], [["ReadWriteMany"], "nfs"]);
  assert.equal(named("Service", "events-brokers").spec.publishNotReadyAddresses, true);
});

Deno.test("A broker pod uses its index as node ID, advertises its DNS name, and gets spec.config as flags", () => {
  const container = objectsOf({ config: { "log.retention.ms": 5, "x": "$(HOME)" } })
    .named("StatefulSet", "events-broker").spec.template.spec.containers[0];
  assert.deepEqual(container.args, [
    "broker",
    "--node-id=$(POD_INDEX)",
    "--data=/data",
    "--health-listen=0.0.0.0:9980",
    "--listen=PLAIN=0.0.0.0:9092",
    "--advertise=PLAIN=$(POD_NAME).events-brokers.$(POD_NAMESPACE).svc:9092",
    "--set=log.retention.ms=5",
    "--set=x=$$(HOME)",
  ]);
  assert.ok(container.env.some(({ name }: { name: string }) => name === "POD_INDEX"));
});

Deno.test("Broker pods meet the restricted Pod Security Standard, and have probes and the configured grace period", () => {
  const pod = objectsOf({ rollout: { terminationGracePeriodSeconds: 300 } })
    .named("StatefulSet", "events-broker").spec.template.spec;
  assert.deepEqual(
    [pod.securityContext.runAsNonRoot, pod.securityContext.seccompProfile.type],
    [true, "RuntimeDefault"],
  );
  const { allowPrivilegeEscalation, readOnlyRootFilesystem, capabilities } = pod.containers[0].securityContext;
  assert.deepEqual([allowPrivilegeEscalation, readOnlyRootFilesystem, capabilities.drop], [false, true, ["ALL"]]);
  assert.deepEqual([pod.automountServiceAccountToken, pod.terminationGracePeriodSeconds], [false, 300]);
  assert.deepEqual(
    ["startupProbe", "livenessProbe", "readinessProbe"].map((probe) => pod.containers[0][probe].httpGet.path),
    ["/livez", "/livez", "/readyz"],
  );
});

Deno.test("spec.template applies to pods and the bootstrap Service, and storage.check controls the init container", () => {
  const annotations = { team: "data" };
  const pod = { metadata: { annotations }, priorityClassName: "high", securityContext: { fsGroup: 7 } };
  const template = { pod, bootstrapService: { metadata: { annotations } } };
  const { named } = objectsOf({ template, logLevel: "debug", storage: { claimName: "x", check: false } });
  const { metadata, spec } = named("StatefulSet", "events-broker").spec.template;
  assert.deepEqual(
    [metadata.annotations, spec.priorityClassName, spec.securityContext.fsGroup],
    [annotations, "high", 7],
  );
  assert.deepEqual(named("Service", "events-bootstrap").metadata.annotations, annotations);
  assert.ok(spec.containers[0].args.includes("--log-level=debug"));
  assert.equal(spec.initContainers, undefined);
  const [check] = objectsOf().named("StatefulSet", "events-broker").spec.template.spec.initContainers;
  assert.deepEqual(check.args, ["admin", "check-volume", "/data", "--seconds=5"]);
});

Deno.test("A loadbalancer listener gives each broker its own Service and advertised address", () => {
  const listeners = [
    {
      name: "external",
      port: 9094,
      type: "loadbalancer",
      advertisedHost: "b-$(POD_INDEX).example.org",
      annotations: { dns: "x" },
    },
    { name: "plain", port: 9092 },
  ];
  const { objects, named } = objectsOf({ replicas: 2, listeners });
  const balancers = objects.filter(({ object }) => (object.spec as { type?: string }).type === "LoadBalancer");
  assert.deepEqual(balancers.map(({ object }) => object.metadata.name), [
    "events-external-0",
    "events-external-1",
    "events-external-bootstrap",
  ]);
  assert.equal(named("Service", "events-external-bootstrap").spec.externalTrafficPolicy, "Local");
  const second = named("Service", "events-external-1");
  assert.equal(second.spec.selector["apps.kubernetes.io/pod-index"], "1");
  assert.deepEqual(second.metadata.annotations, { dns: "x" });
  const { args } = named("StatefulSet", "events-broker").spec.template.spec.containers[0];
  const listens = args.filter((arg: string) => arg.startsWith("--listen"));
  assert.deepEqual(listens, ["--listen=PLAIN=0.0.0.0:9092", "--listen=EXTERNAL=0.0.0.0:9094"], "brokers use the first");
  assert.ok(args.includes("--advertise=EXTERNAL=b-$(POD_INDEX).example.org:9094"));
  assert.deepEqual(named("Service", "events-bootstrap").spec.ports.map(({ port }: { port: number }) => port), [
    9092,
    8081,
  ]);
  assert.deepEqual(bootstrapAddresses("events", "ns", cluster({ replicas: 2, listeners }).spec), [
    { name: "external", address: "b-0.example.org:9094,b-1.example.org:9094" },
    { name: "plain", address: "events-bootstrap.ns.svc:9092" },
  ]);
});

Deno.test("A loadbalancer listener without advertisedHost gets no --advertise flag and no bootstrap address yet", () => {
  const listeners = [{ name: "plain", port: 9092 }, { name: "outside", port: 9094, type: "loadbalancer" }];
  const { args } = objectsOf({ listeners }).named("StatefulSet", "events-broker").spec.template.spec.containers[0];
  assert.ok(args.includes("--listen=OUTSIDE=0.0.0.0:9094"));
  assert.ok(!args.some((arg: string) => arg.startsWith("--advertise=OUTSIDE")));
  const { spec } = cluster({ listeners });
  assert.deepEqual(bootstrapAddresses("events", "ns", spec).map(({ name }) => name), ["plain"]);
});

Deno.test("A nodeport listener gives each broker its own port, on its node's IP or on advertisedHost", () => {
  const plain = { name: "plain", port: 9092 };
  const node = { name: "node", port: 9095, type: "nodeport", nodePort: 31_000 };
  const { named } = objectsOf({ replicas: 2, listeners: [plain, node] });
  const { spec } = named("Service", "events-node-1");
  assert.deepEqual([spec.type, spec.externalTrafficPolicy, spec.ports[0].nodePort], ["NodePort", "Local", 31_001]);
  const { args, env } = named("StatefulSet", "events-broker").spec.template.spec.containers[0];
  assert.ok(args.includes("--advertise=NODE=$(HOST_IP):31000+$(POD_INDEX)"));
  assert.ok(env.some(({ name }: { name: string }) => name === "HOST_IP"));
  assert.deepEqual(bootstrapAddresses("events", "ns", cluster({ replicas: 2, listeners: [plain, node] }).spec), [
    { name: "plain", address: "events-bootstrap.ns.svc:9092" },
  ]);
  const listeners = [plain, { ...node, advertisedHost: "nodes.example.org" }];
  const elsewhere = objectsOf({ replicas: 2, listeners });
  assert.equal(elsewhere.named("Service", "events-node-0").spec.externalTrafficPolicy, "Cluster", "any node will do");
  const [, { address }] = bootstrapAddresses("events", "ns", cluster({ replicas: 2, listeners }).spec);
  assert.equal(address, "nodes.example.org:31000,nodes.example.org:31001");
});

Deno.test("surplusServices() returns only the Services of brokers that were scaled down and have stopped", () => {
  const listeners = [
    { name: "plain", port: 9092 },
    { name: "ext", port: 9094, type: "loadbalancer", advertisedHost: "x" },
  ];
  const present = objectsOf({ replicas: 3, listeners }).objects.map(({ object }) => object);
  const labels = { [CLUSTER_LABEL]: "events" };
  const foreign: KubeObject = { ...present[0], metadata: { name: "own", labels }, spec: { type: "LoadBalancer" } };
  const surplus = (replicas: number, brokers: BrokerView[] = []) => {
    const { resource, spec } = cluster({ replicas, listeners });
    const view = { nowMs: 0, replicas, brokers, set: undefined, generation: 0 };
    return surplusServices(spec, externalServices(resource, [...present, foreign]), view);
  };
  assert.deepEqual([surplus(3), surplus(1)], [[], ["events-ext-1", "events-ext-2"]]);
  const leaving = { nodeId: 2, alive: true, draining: true, duties: 1, someDuties: [] };
  assert.deepEqual(surplus(1, [leaving]), ["events-ext-1"]);
});

Deno.test("With storage.claimName, brokers mount that claim and no PersistentVolumeClaim is created", () => {
  const { objects, named } = objectsOf({ storage: { claimName: "shared" } });
  assert.ok(!objects.some(({ object }) => object.kind === "PersistentVolumeClaim"));
  assert.equal(
    named("StatefulSet", "events-broker").spec.template.spec.volumes[0].persistentVolumeClaim.claimName,
    "shared",
  );
});

Deno.test("Internal Services ask for both address families, and an IPv6 bootstrap address has brackets", () => {
  const { named } = objectsOf();
  for (const name of ["events-brokers", "events-bootstrap"]) {
    assert.equal(named("Service", name).spec.ipFamilyPolicy, "PreferDualStack");
  }
  const listeners = [{ name: "plain", port: 9092 }, { name: "out", port: 9094, type: "loadbalancer" }];
  const balancer = { name: "b", listener: "out", nodeId: null, host: "fd00::7", port: 9094, workers: 1 };
  assert.equal(
    bootstrapAddresses("events", "ns", cluster({ listeners }).spec, [balancer])[1].address,
    "[fd00::7]:9094",
  );
});

Deno.test("Secret settings reach a broker as variables, and not on its command line", () => {
  const config = {
    "delegation.token.secret.key": "hunter2",
    "listener.name.plain.scram-sha-512.sasl.jaas.config": 'x required user_a="hunter2";',
    "sasl.oauthbearer.jwks.endpoint.url": "https://me:hunter2@issuer.example/keys",
    "num.partitions": 3,
  };
  const template = { container: { env: [{ name: "KAAS_DELEGATION_TOKEN_SECRET_KEY", value: "overridden" }] } };
  const set = objectsOf({ config, template }).named("StatefulSet", "events-broker");
  const [{ args, env }] = set.spec.template.spec.containers;
  assert.ok(args.includes("--set=num.partitions=3") && !args.join().includes("hunter2"));
  const given = env.filter(({ name }: { name: string }) => name.startsWith("KAAS_"))
    .map(({ name, value }: Record<string, string>) => [nameOfEnvironment(name), value]);
  assert.deepEqual(given, Object.entries(config).slice(0, 3).map(([name, value]) => [scopeOf(name), value]));
});

Deno.test("The broker and the restore are told their memory limit, if they have one", () => {
  const limitsOf = (resources: object): unknown[] => {
    const { initContainers, containers } = objectsOf({ resources, backup: { url: "s3://a", restore: "latest" } })
      .named("StatefulSet", "events-broker").spec.template.spec;
    return [initContainers[0], containers[0]].map(({ env }) =>
      env.find(({ name }: { name: string }) => name === "KAFKA_MEMORY_LIMIT_BYTES")?.valueFrom.resourceFieldRef.resource
    );
  };
  assert.deepEqual(limitsOf({ limits: { memory: "1Gi" } }), ["limits.memory", "limits.memory"]);
  assert.deepEqual(limitsOf({ requests: { memory: "1Gi" } }), [undefined, undefined]);
});
