/** The life of an installation, with helm, kubectl and the commands of the docs. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { version } from "../../lib/base/version.ts";
import {
  claims,
  kafkaClusters,
  kafkaTopics,
  kafkaUsers,
  services,
  statefulSets,
} from "../../lib/kubernetes/operator/shared/kinds.ts";
import { Load, TestCluster } from "../support/brokers/cluster_load.ts";
import { Guide, upgradedTag } from "../support/kubernetes/guide.ts";
import {
  commandOf,
  deployedController,
  deployments,
  patchObject,
  writeOverlay,
} from "../support/kubernetes/installation.ts";
import { bareKube, type KubeServer, startKube } from "../support/kubernetes/kube.ts";
import { deployFolder, type Manifest } from "../support/kubernetes/manifests.ts";
import { applyResource, conditionOf, objectWhen, says } from "../support/kubernetes/resources.ts";
import { hasKubeTools, outputOf } from "../support/kubernetes/tools.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../support/processes/broker_process.ts";
import { healthSays } from "../support/processes/health_checks.ts";
import { temporaryFolder } from "../support/volumes/temporary_folder.ts";

const options = {
  ignore: !hasKubeTools() || !brokersAreOwned || !brokerIsKaas,
};

interface World {
  readonly kube: KubeServer;
  readonly cluster: TestCluster;
  /** The user's working folder. */
  readonly folder: string;
  readonly cleanup: AsyncDisposableStack;
}

/** Runs steps that build on each other, with one broker. Stops at the first failure. */
async function story(t: Deno.TestContext, kube: KubeServer, steps: (world: World) => Record<string, () => unknown>) {
  using folder = temporaryFolder();
  const cluster = await TestCluster.start(1);
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => cluster.stop());
  for (const [name, step] of Object.entries(steps({ kube, cluster, folder: folder.path, cleanup }))) {
    if (!await t.step(name, async () => void await step())) return;
  }
}

Deno.test("The commands of the Kubernetes guide install, upgrade and remove a cluster", options, async (t) => {
  await story(t, await bareKube("kaas"), (world) => {
    const guide = new Guide(world.kube, world.folder);
    return {
      "Helm: an upgrade changes the image, and keeps a scaled broker count": () => upgradeRelease(world, guide),
      "Helm: an invalid release is refused before anything changes": () => refuseReleases(world),
      "Helm: records survive an uninstall, their KafkaTopic's deletion and a reinstall": () => reinstall(world, guide),
      "Helm: a cluster scaled to zero stays at zero through an upgrade": () => hibernate(world, guide),
      "Strimzi's KafkaTopics and KafkaUsers are migrated": () => comeFromStrimzi(world, guide),
      "manifests: upgrades keep the broker count, and removal keeps the volume": () => useManifests(world, guide),
      "deleting the CRDs deletes no topic": () => deleteCrds(world),
      "no command of the guide is left out": () => assert.deepEqual(guide.untried, []),
    };
  });
});

function helm({ kube, folder }: World, verb: string, release: string, ...flags: string[]): Promise<string> {
  return outputOf(kube.run(["helm", verb, release, `${folder}/deploy/helm/kaas`, ...flags]));
}

function upgrade(world: World, values: string): Promise<string> {
  return helm(world, "upgrade", "kaas", "--reuse-values", `--set=${values}`);
}

function brokersAre(kube: KubeServer, replicas: number, tag: string, cluster = "kaas"): Promise<Manifest> {
  const matches = (set: Manifest) =>
    set?.spec.replicas === replicas && set.spec.template.spec.containers[0].image.endsWith(`:${tag}`);
  return objectWhen(kube, statefulSets, `${cluster}-broker`, matches);
}

/** Deletes the objects that a KafkaCluster owned, as Kubernetes would. */
async function collectGarbage(kube: KubeServer): Promise<void> {
  const owned = "jsonpath={range .items[?(@.metadata.ownerReferences)]}{.kind}/{.metadata.name} {end}";
  await kube.kubectl(["delete", ...(await kube.kubectl(["get", "sts,svc,pdb", "-o", owned])).trim().split(" ")]);
}

/** Deletes the claim and the volume, and the objects that garbage collection would. */
async function clear(kube: KubeServer): Promise<void> {
  const deleted = await kube.kubectl([
    "delete",
    "pvc,pv,sts,svc,pdb",
    "-l",
    "kaas.dev/cluster",
    "--wait=false",
    "-o",
    "name",
  ]);
  for (const name of deleted.match(/^persistent.*/gm) ?? []) {
    await patchObject(kube, name, { metadata: { finalizers: null } });
  }
}

async function upgradeRelease(world: World, guide: Guide): Promise<void> {
  const { kube, cluster, folder } = world;
  await outputOf(kube.run(["cp", "-R", deployFolder, folder]));
  // The test server is built without a version number.
  await outputOf(kube.run(["sed", "-i", "/^kubeVersion:/d", `${folder}/deploy/helm/kaas/Chart.yaml`]));
  await guide.run(/helm install.*nfs/s);
  await using _controller = await deployedController(kube, "kaas", cluster.dataFolder);
  await brokersAre(kube, 3, version);
  await guide.run(/scale kafkacluster.*=5|rollout restart/);
  await guide.run(/deploy\/crds/);
  await upgrade(world, "image.tag=faulty");
  await guide.run(/helm rollback/);
  await brokersAre(kube, 3, version);
  await guide.run(/scale kafkacluster.*=5/);
  await upgrade(world, "image.tag=reused");
  await guide.run(/helm upgrade.*image/);
  await brokersAre(kube, 5, upgradedTag);
  assert.equal((await objectWhen(kube, claims, "kaas-data")).spec.volumeName, "kaas-data.kaas");
}

async function refuseReleases(world: World): Promise<void> {
  const { kube } = world;
  await assert.rejects(upgrade(world, "broker.replicas=4"), /first run: kubectl .* scale kafkacluster\/kaas /);
  await assert.rejects(upgrade(world, "clusterName=other"), /clusterName: cannot be changed/);
  await assert.rejects(upgrade(world, "volume.existingClaim=other"), /data is on the claim kaas-data/);
  for (const name of ["a".repeat(41), "1kaas", "a.b"]) {
    await assert.rejects(helm(world, "install", name), /clusterName: /);
  }
  assert.equal((await kube.api.list(deployments)).items.length, 1);
  await brokersAre(kube, 5, upgradedTag);
  const other = { ...world, kube: await bareKube("other") };
  await helm(other, "install", "kaas", "--create-namespace", "--set=volume.nfs.server=nfs,volume.nfs.path=/other");
  await upgrade(other, "broker.replicas=0");
  assert.equal((await objectWhen(other.kube, kafkaClusters, "kaas")).spec.replicas, 0);
}

async function reinstall(world: World, guide: Guide): Promise<void> {
  const { kube, cluster, folder } = world;
  await using first = await deployedController(kube, "kaas", cluster.dataFolder);
  await Deno.writeTextFile(`${folder}/greetings.yaml`, guide.example("name: greetings"));
  await until(() => first.isActive(), "the controller to be active");
  await guide.run(/greetings|namespace clients/);
  const { status } = await says(kube, kafkaTopics, "greetings", "Ready", "Ready");
  assert.equal(status.deletionPolicy, "Delete");
  const load = new Load(cluster, "greetings", 0);
  await load.progress(5);
  await load.verify();
  await first.end();
  await guide.run(/helm uninstall|--for=delete/);
  await collectGarbage(kube);
  const left = await kube.kubectl(["get", "all,pvc,lease,kaast,role,sa,netpol,pdb", "-o", "jsonpath={.items[*].kind}"]);
  assert.equal(left, "PersistentVolumeClaim Lease KafkaTopic");
  await kube.kubectl(["delete", "kaast", "greetings", "--timeout=20s"]);
  // A resource that was exported from Strimzi outlasts its deletion until a controller runs.
  await applyResource(
    kube,
    "KafkaTopic",
    "stuck",
    { topicName: "greetings" },
    { finalizers: ["strimzi.io/topic-operator"] },
  );
  await patchObject(kube, "kaast/stuck", { status });
  await kube.kubectl(["delete", "kaast", "stuck", "--wait=false"]);

  await helm(
    world,
    "install",
    "kaas",
    "--set=volume.nfs.server=nfs.internal,volume.nfs.path=/export/kaas",
  );
  await using _second = await deployedController(kube, "kaas", cluster.dataFolder);
  await objectWhen(kube, kafkaTopics, "stuck", (found) => found === null);
  await guide.run(/greetings/);
  await load.verify();
}

async function hibernate(world: World, guide: Guide): Promise<void> {
  const { kube, cluster } = world;
  await using _controller = await deployedController(kube, "kaas", cluster.dataFolder);
  await guide.run(/--replicas=0/);
  await upgrade(world, "image.tag=asleep");
  await brokersAre(kube, 0, "asleep");
  await guide.run(/helm upgrade.*secure/);
  await objectWhen(kube, statefulSets, "kaas-broker", (set) => /TLS:SASL_SSL$/m.test(commandOf(set).args.join("\n")));
}

/** A stand-in for one of Strimzi's CRDs. */
function strimziCrd(kind: string, shortName: string): Manifest {
  const group = "kafka.strimzi.io";
  const plural = `${kind.toLowerCase()}s`;
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const versions = [{ name: "v1beta2", served: true, storage: true, schema }];
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: "Namespaced", names: { kind, plural, shortNames: [shortName] }, versions },
  };
}

async function comeFromStrimzi({ kube, cluster }: World, guide: Guide): Promise<void> {
  await using _controller = await deployedController(kube, "kaas", cluster.dataFolder);
  const create = (...items: Manifest[]) =>
    kube.kubectl(["create", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  const labels = { "strimzi.io/cluster": "my-cluster" };
  const theirs = (kind: string, name: string, spec: Manifest, annotations = {}) => ({
    apiVersion: "kafka.strimzi.io/v1beta2",
    kind,
    spec,
    status: { topicId: "theirs" },
    metadata: { name, namespace: "kafka", labels, annotations, finalizers: ["strimzi.io/topic-operator"] },
  });
  await create(strimziCrd("KafkaTopic", "kt"), strimziCrd("KafkaUser", "ku"));
  await kube.kubectl(["wait", "--for=condition=Established", "crd", "--all"]);
  await create(
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "kafka" } },
    theirs("KafkaTopic", "orders", { partitions: 2, replicas: 3, config: { "min.insync.replicas": 2 } }),
    theirs("KafkaTopic", "offsets", { topicName: "__consumer_offsets" }),
    theirs("KafkaTopic", "unmanaged", undefined, { "strimzi.io/managed": "false" }),
    theirs("KafkaTopic", "paused", {}, { "strimzi.io/pause-reconciliation": "true" }),
    theirs("KafkaUser", "alice", {
      authorization: { type: "simple", acls: [{ resource: { type: "topic", name: "orders" }, operation: "Read" }] },
      template: { secret: { metadata: { labels: { team: "data" } } } },
    }),
  );
  await guide.run(/strimzi/);
  assert.match(await kube.kubectl(["get", "kt", "-A", "-o", "name"]), /^kafkatopic.kafka.strimzi.io/);
  assert.equal(await kube.api.get(kafkaTopics, "offsets"), null);
  await applyResource(kube, "KafkaTopic", "foreign", {}, { labels });
  await applyResource(kube, "KafkaTopic", "internal", { topicName: "__consumer_offsets" });
  await applyResource(kube, "KafkaTopic", "labelled", {}, { labels: { "strimzi.io/cluster": "kaas" } });
  const reasons = {
    orders: "Ready",
    unmanaged: "Unmanaged",
    paused: "ReconciliationPaused",
    internal: "InternalTopic",
    labelled: "Ready",
  };
  for (const [name, reason] of Object.entries(reasons)) await says(kube, kafkaTopics, name, "Ready", reason);
  await says(kube, kafkaUsers, "alice", "Ready", "Accepted");
  assert.match(conditionOf(await kube.api.get(kafkaTopics, "foreign"), "Ready").message, /label kaas.dev\/cluster/);

  await kube.kubectl(["annotate", "kaast", "orders", "strimzi.io/managed=false"]);
  await kube.kubectl(["delete", "kaast", "orders", "--timeout=20s"]);
  await kube.kubectl(["annotate", "kaast", "paused", "strimzi.io/pause-reconciliation-"]);
  await says(kube, kafkaTopics, "paused", "Ready", "Ready");
  const { topics } = await cluster.metadata(["orders", "unmanaged", "foreign"]);
  assert.deepEqual(topics.filter(({ errorCode }) => errorCode === 0).map(({ name }) => name), ["orders"]);
}

async function useManifests({ kube, cluster, folder }: World, guide: Guide): Promise<void> {
  await guide.run(/helm uninstall/);
  await clear(kube);
  await guide.run(/helm install.*ReadWriteOnce|helm uninstall/s);
  await clear(kube);
  await guide.run(/overlays\/single/);
  await brokersAre(kube, 1, version);
  await clear(kube);
  await kube.api.delete(deployments, "kaas-controller");

  const own = parse(guide.example("kustomization.yaml"));
  await Deno.mkdir(`${folder}/my-overlay`);
  const apply = (newTag: string, base = "three-brokers-nfs") => {
    writeOverlay(`${folder}/my-overlay`, base, { ...own, images: [{ ...own.images[0], newTag }] });
    return guide.run(/apply .* my-overlay/);
  };
  await apply("new");
  await using controller = await deployedController(kube, "kaas", cluster.dataFolder);
  await brokersAre(kube, 3, "new");
  await guide.run(/scale statefulset/);
  await brokersAre(kube, 5, "new");
  for (const replicas of [5, 0, 1]) {
    await kube.kubectl(["scale", "sts/kaas-broker", `--replicas=${replicas}`]);
    await apply(`v${replicas}`);
    await brokersAre(kube, replicas, `v${replicas}`);
  }
  await apply("operated", "operated-nfs");
  await says(kube, kafkaClusters, "kaas", "Accepted", "NotOwned");
  await brokersAre(kube, 1, "v1");
  await controller.end();
  await guide.run(/delete -k/);
  assert.equal(await kube.api.get(deployments, "kaas-controller"), null);
  assert.doesNotMatch(await kube.kubectl(["get", "ns/kaas", "pv/kaas-data", "pvc/kaas-data"]), /Terminating/);
  await kube.api.delete(statefulSets, "kaas-broker");
  await apply("again");
}

async function deleteCrds({ kube, cluster }: World): Promise<void> {
  await using controller = await deployedController(kube, "kaas", cluster.dataFolder);
  await brokersAre(kube, 3, "again");
  await applyResource(kube, "KafkaTopic", "last", { deletionPolicy: "Delete" });
  await says(kube, kafkaTopics, "last", "Ready", "Ready");
  await kube.kubectl(["delete", "-k", `${deployFolder}/crds`, "--timeout=60s"]);
  await healthSays(controller, "/healthz", /are the CRDs of kaas.dev installed/);
  const { topics } = await cluster.metadata(["greetings", "last"]);
  assert.deepEqual(topics.map(({ errorCode }) => errorCode), [0, 0]);
}

const NAME = "eu-kaas";

Deno.test("The operator manages a KafkaCluster with a Kustomize namespace and name prefix", options, async (t) => {
  await story(t, await startKube("data"), (world) => ({
    "a missing Role is reported": async () => {
      const { kube, cluster, folder } = world;
      const patch = "- {op: replace, path: /spec/storage, value: {size: 100Gi}}";
      const patches = [{ target: { kind: "KafkaCluster" }, patch }];
      writeOverlay(folder, "operated-nfs", { namespace: "data", namePrefix: "eu-", patches });
      await kube.kubectl(["apply", "--server-side", "-k", folder]);
      await kube.kubectl(["delete", "role", `${NAME}-controller-brokers`]);
      const process = world.cleanup.use(await deployedController(kube, NAME, cluster.dataFolder));
      const refused = await says(kube, kafkaClusters, NAME, "Ready", "Forbidden");
      assert.match(conditionOf(refused, "BrokersApplied").message, /apply the Role .* eu-kaas-controller-brokers/);
      await healthSays(process, "/healthz", /cannot watch services/);
      await until(async () => /Forbidden/.test(await kube.kubectl(["get", "events"])), "an event");
      await kube.kubectl(["scale", `kaasc/${NAME}`, "--replicas=2"]);
      await kube.kubectl(["apply", "--server-side", "-k", folder]);
      await brokersAre(kube, 2, version, NAME);
      await healthSays(process, "/healthz", /"healthy":true/);
    },
    "a refused volume claim resize is reported, and does not block an image change": () => growClaim(world),
    "mistakes are refused by field, and edits of the StatefulSet are reverted": () => makeMistakes(world),
    "a broker's external Service stays until its pod is gone, and when scaled to zero": () => scaleOutside(world),
  }));
});

/** Changes the KafkaCluster, and returns a condition once it has this reason. */
async function change(kube: KubeServer, spec: Manifest, type = "Accepted", reason = "Accepted"): Promise<Manifest> {
  await patchObject(kube, `kaasc/${NAME}`, { spec });
  return conditionOf(await says(kube, kafkaClusters, NAME, type, reason), type);
}

async function growClaim({ kube }: World): Promise<void> {
  await patchObject(kube, `pvc/${NAME}-data`, { status: { phase: "Bound", capacity: { storage: "100Gi" } } });
  const { message } = await change(kube, { storage: { size: "200Gi" }, image: "kaas:2" }, "VolumeApplied", "Refused");
  assert.match(message, /resize.*spec\.storage/);
  await brokersAre(kube, 2, "2", NAME);
  await change(kube, { storage: { size: "100Gi" } }, "VolumeApplied", "Applied");
}

async function makeMistakes({ kube }: World): Promise<void> {
  const before = await brokersAre(kube, 2, "2", NAME);
  const deepTypo = { template: { pod: { affinity: { nodeAffinity: { required: {} } } } } };
  const deepReason = /^.{0,20}spec.template.pod.affinity.nodeAffinity.required.*explain .* pod.spec.affinity/;
  const mistakes: [Manifest, RegExp][] = [
    [{ resources: { limit: { cpu: 1 } } }, /spec.resources: unknown field limit, expected requests, limits/],
    [{ config: { "nonsense.setting": 3 } }, /spec.config: nonsense.setting: unknown setting/],
    [{ resources: { limits: { memory: "2GB" } } }, /spec.resources.limits.memory: expected a quantity/],
    [{ config: { "node.id": 1 } }, /spec.config: node.id.* already set/],
    [{ template: { container: { env: [{ name: "KAAS_NONSENSE", value: "1" }] } } }, /container.env: KAAS_NONSENSE/],
    [{ resources: { requests: { cpu: 2 }, limits: { cpu: 1 } } }, /spec.resources.requests/],
    [deepTypo, deepReason],
  ];
  const clean = { resources: null, config: null, template: null };
  for (const [spec, why] of mistakes) {
    const wrong = { ...clean, ...spec, listeners: [{ name: "moved", port: 9093 }] };
    assert.match((await change(kube, wrong, "Ready", "InvalidSpec")).message, why);
  }
  assert.deepEqual(await kube.api.get(statefulSets, `${NAME}-broker`), before);
  assert.equal((await objectWhen(kube, services, `${NAME}-bootstrap`)).spec.ports[0].port, 9092);
  await change(kube, { ...clean, listeners: null });

  await kube.kubectl(["set", "env", `sts/${NAME}-broker`, "ADDED=1", "POD_NAME=changed"]);
  const reverted = await objectWhen(kube, statefulSets, `${NAME}-broker`, (set) => !("ADDED" in commandOf(set).env));
  // The spec no longer has a memory limit.
  const { KAFKA_MEMORY_LIMIT_BYTES: _, ...env } = commandOf(before).env;
  assert.deepEqual(commandOf(reverted), { ...commandOf(before), env });
  assert.match((await change(kube, deepTypo, "Ready", "InvalidSpec")).message, deepReason);
  await change(kube, clean);
}

async function scaleOutside({ kube }: World): Promise<void> {
  const podsAre = (replicas: number) => patchObject(kube, `sts/${NAME}-broker`, { status: { replicas } });
  const service = (suffix: string | number) => `${NAME}-outside-${suffix}`;
  /** The second change proves that the first was dealt with completely. */
  const keeps = async (spec: Manifest, index: number) => {
    await change(kube, { ...spec, logLevel: "warn" });
    await change(kube, { logLevel: "info" });
    assert.notEqual(await kube.api.get(services, service(index)), null);
  };
  const listeners = [
    { name: "plain", port: 9092 },
    { name: "outside", port: 9094, type: "loadbalancer", allowAnonymous: true },
  ];
  await podsAre(3);
  await change(kube, { replicas: 3, listeners });
  await patchObject(kube, `svc/${service("bootstrap")}`, {
    status: { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } },
  });
  await objectWhen(kube, kafkaClusters, NAME, ({ status }) => status.bootstrap[1]?.address === "192.0.2.1:9094");
  await keeps({ replicas: 2 }, 2);
  await podsAre(2);
  await objectWhen(kube, services, service(2), (found) => found === null);
  await podsAre(0);
  await keeps({ replicas: 0 }, 1);
  await says(kube, kafkaClusters, NAME, "Ready", "Hibernated");
  await patchObject(kube, `sts/${NAME}-broker`, { status: { replicas: 1, readyReplicas: 1 } });
  await change(kube, { replicas: 1 }, "Ready", "Ready");
}
