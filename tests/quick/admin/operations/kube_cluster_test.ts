import assert from "node:assert/strict";
import {
  describeKubeCluster,
  findKubeCluster,
  type KubeCluster,
  reachableAddress,
} from "../../../../lib/admin/operations/kube_cluster.ts";
import { CommandFailure, UsageError } from "../../../../lib/base/command_errors.ts";
import { type KubeApi, KubeError, type KubeObject, type ResourceKind } from "../../../../lib/kubernetes/api.ts";
import { run } from "../../../support/processes/command_line.ts";

/** An API server that only lists: objects by the plural of their kind, or an error. */
function listing(objects: Record<string, readonly KubeObject[] | KubeError>): KubeApi {
  const list = ({ plural }: ResourceKind, { labelSelector = "" } = {}) => {
    const found = objects[plural] ?? new KubeError(404, "NotFound", `no ${plural}`);
    if (found instanceof KubeError) return Promise.reject(found);
    const wanted = labelSelector.split(",").filter((term) => term !== "").map((term) => term.split("="));
    const fits = ({ metadata: { labels = {} } }: KubeObject) =>
      wanted.every(([name, value]) => value === undefined ? name in labels : labels[name] === value);
    return Promise.resolve({ items: found.filter(fits), resourceVersion: "1" });
  };
  return { namespace: "data", list } as unknown as KubeApi;
}

function bootstrap(cluster: string, more: Record<string, unknown> = {}): KubeObject {
  const labels = { "kaas.dev/cluster": cluster, "app.kubernetes.io/component": "bootstrap" };
  const ports = [{ name: "kafka", port: 9092 }];
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: `${cluster}-bootstrap`, labels },
    spec: { ports },
    ...more,
  };
}

function slice(cluster: string, ...ready: boolean[]): KubeObject {
  return {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: { name: `${cluster}-x`, labels: { "kubernetes.io/service-name": `${cluster}-bootstrap` } },
    endpoints: ready.map((one) => ({ addresses: ["10.0.0.1"], conditions: { ready: one } })),
  };
}

function kafkaCluster(name: string, ...addresses: string[]): KubeObject {
  const status = { bootstrap: addresses.map((address, i) => ({ name: `l${i}`, address })) };
  return { apiVersion: "kaas.dev/v1alpha1", kind: "KafkaCluster", metadata: { name }, status };
}

const inside = { host: "kaas-bootstrap.data.svc", port: 9092 };

Deno.test("findKubeCluster() uses the bootstrap Service if the KafkaCluster CRD is not installed", async () => {
  const api = listing({ services: [bootstrap("kaas")], endpointslices: [slice("kaas", true, false, true)] });
  const expected: KubeCluster = {
    name: "kaas",
    namespace: "data",
    external: [],
    internal: [inside],
    brokers: { ready: 2, all: 3 },
  };
  assert.deepEqual(await findKubeCluster(api, undefined), expected);
  assert.deepEqual(await findKubeCluster(api, "kaas"), expected);
});

Deno.test("findKubeCluster() reads external addresses from the KafkaCluster status and load balancers", async () => {
  const balancer = bootstrap("kaas", {
    spec: { type: "LoadBalancer", ports: [{ name: "kafka", port: 9094 }] },
    status: { loadBalancer: { ingress: [{ ip: "192.0.2.7" }, { hostname: "lb.example.org" }] } },
  });
  const cluster = kafkaCluster("kaas", "kaas-bootstrap.data.svc:9092", "a.example.org:9095,[2001:db8::1]:9095");
  const found = await findKubeCluster(listing({ services: [balancer], kafkaclusters: [cluster] }), "kaas");
  assert.deepEqual(found.external, [
    { host: "a.example.org", port: 9095 },
    { host: "2001:db8::1", port: 9095 },
    { host: "192.0.2.7", port: 9094 },
    { host: "lb.example.org", port: 9094 },
  ]);
  assert.deepEqual(found.internal, [{ host: "kaas-bootstrap.data.svc", port: 9094 }, inside]);
});

Deno.test("findKubeCluster() requires a name if the namespace has several clusters", async () => {
  const api = listing({ services: [bootstrap("b")], kafkaclusters: [kafkaCluster("a")] });
  await assert.rejects(
    findKubeCluster(api, undefined),
    (error) => error instanceof UsageError && error.lines[0] === "--cluster: namespace data has several: a, b",
  );
  assert.equal((await findKubeCluster(api, "b")).name, "b");
});

Deno.test("findKubeCluster() fails for an unknown cluster, and lists the existing ones", async () => {
  const failsWith = (api: KubeApi, name: string | undefined, message: RegExp) =>
    assert.rejects(
      findKubeCluster(api, name),
      (error) => error instanceof CommandFailure && message.test(error.message),
    );
  await failsWith(listing({ services: [] }), undefined, /^namespace data has no kaas cluster; check --namespace/);
  await failsWith(listing({ services: [bootstrap("kaas")] }), "other", /no Kafka cluster other; there is kaas$/);
});

Deno.test("findKubeCluster() tolerates a 403 for KafkaClusters, but not for Services", async () => {
  const forbidden = new KubeError(403, "Forbidden", "no");
  const found = await findKubeCluster(listing({ services: [bootstrap("kaas")], kafkaclusters: forbidden }), "kaas");
  assert.deepEqual(found.internal, [inside]);
  await assert.rejects(findKubeCluster(listing({ services: forbidden }), "kaas"), (error) => error === forbidden);
});

Deno.test("reachableAddress() prefers an external address, and falls back to an internal one", async () => {
  const outside = { host: "a.example.org", port: 9095 };
  const found = {
    name: "kaas",
    namespace: "data",
    external: [outside],
    internal: [inside],
    brokers: { ready: 1, all: 1 },
  };
  assert.equal(await reachableAddress(found, () => Promise.resolve(true)), outside);
  assert.equal(await reachableAddress(found, (at) => Promise.resolve(at === inside)), inside);
  const said = "cluster kaas in namespace data, by kaas-bootstrap.data.svc:9092 (1 of 1 brokers ready)";
  assert.equal(describeKubeCluster(found, inside), said);
});

Deno.test("reachableAddress() fails with the reason if no address is reachable", async () => {
  const never = () => Promise.resolve(false);
  const cluster = { name: "kaas", namespace: "data", internal: [inside], external: [], brokers: { ready: 2, all: 3 } };
  const says = (found: KubeCluster, message: RegExp) =>
    assert.rejects(
      reachableAddress(found, never),
      (error) => error instanceof CommandFailure && message.test(error.message),
    );
  await says(
    cluster,
    /only be reached from inside of the Kubernetes cluster, at kaas-bootstrap\.data\.svc:9092 \(2 of 3 brokers ready\); add an external listener/,
  );
  await says({ ...cluster, external: [{ host: "a", port: 1 }] }, /cannot be reached from here, tried a:1, kaas-boot/);
  await says({ ...cluster, brokers: { ready: 0, all: 3 } }, /has no ready broker \(0 of 3 brokers ready\)/);
  await says({ ...cluster, internal: [], brokers: null }, /has no address yet$/);
});

Deno.test("--bootstrap combined with --cluster exits with 2", async () => {
  const { code, err } = await run(["admin", "topics", "list", "--bootstrap", "a:1", "--cluster", "kaas"]);
  assert.equal(code, 2);
  assert.match(err, /--bootstrap: cannot be combined with --cluster/);
});
