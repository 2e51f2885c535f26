import assert from "node:assert/strict";
import { connectToKubernetes } from "../../../lib/kubernetes/client.ts";
import { kafkaTopics, parseTopic, settingTexts } from "../../../lib/kubernetes/operator/shared/kinds.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";
import { temporaryFile } from "../../support/volumes/temporary_folder.ts";

function kubeconfigOf(cluster: object): string {
  return JSON.stringify({
    clusters: [{ name: "c", cluster }],
    users: [{ name: "u", user: {} }],
    contexts: [{ name: "x", context: { cluster: "c", user: "u" } }],
    "current-context": "x",
  });
}

Deno.test("A 64-bit number in a resource is read and written back exactly", async () => {
  const stored =
    `{"metadata":{"name":"t","resourceVersion":"1"},"spec":{"config":{"retention.ms":9223372036854775807}}}`;
  let written = "";
  const realFetch = globalThis.fetch;
  using kubeconfig = temporaryFile("kubeconfig", kubeconfigOf({ server: "https://kube.invalid" }));
  const api = await connectToKubernetes({ kubeconfig: kubeconfig.path });
  globalThis.fetch = (_, init) => {
    written = String(init?.body);
    return Promise.resolve(new Response(stored));
  };
  try {
    const resource = (await api.get(kafkaTopics, "t"))!;
    const parsed = parseTopic(resource);
    assert.ok("spec" in parsed);
    assert.equal(settingTexts(parsed.spec.config!).get("retention.ms"), "9223372036854775807");
    await api.replace(kafkaTopics, resource);
    assert.match(written, /:9223372036854775807}/);
  } finally {
    globalThis.fetch = realFetch;
  }
});

Deno.test("The Kubernetes client drops a connection after a timeout", { ignore: !hasOpenssl() }, async () => {
  using pki = new Pki();
  pki.issue("api");
  const ended = Promise.withResolvers<void>();
  let silentPort: number | undefined;
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert: pki.read("api.crt"), key: pki.read("api.key"), onListen() {} },
    async (_, { remoteAddr: { port } }) => {
      silentPort ??= port;
      if (port === silentPort) await ended.promise;
      return Response.json({ metadata: { name: "t", resourceVersion: "1" } });
    },
  );
  const cluster = { server: `https://127.0.0.1:${server.addr.port}`, "certificate-authority": pki.path("ca.crt") };
  const api = await connectToKubernetes({ kubeconfig: pki.write("kubeconfig", kubeconfigOf(cluster)), timeoutMs: 300 });
  let resource = null;
  // On a busy machine, a healthy connection can time out too.
  for (let attempt = 0; attempt < 50; attempt++) resource ??= await api.get(kafkaTopics, "t").catch(() => null);
  ended.resolve();
  assert.equal(resource?.metadata.name, "t");
  assert.deepEqual(api.certificateStores.map((store) => store.pem()), [pki.read("ca.crt"), ""]);
});

/** Serves `respond` as an API server, and connects to it. */
async function apiServing(respond: (query: URLSearchParams) => Response | Promise<Response>) {
  using pki = new Pki();
  const address = {
    hostname: "127.0.0.1",
    port: 0,
    cert: pki.read("broker.crt"),
    key: pki.read("broker.key"),
    onListen() {},
  };
  const server = Deno.serve(address, (request) => respond(new URL(request.url).searchParams));
  const cluster = {
    server: `https://127.0.0.1:${server.addr.port}`,
    "certificate-authority-data": btoa(pki.read("ca.crt")),
  };
  const api = await connectToKubernetes({ kubeconfig: pki.write("kubeconfig", kubeconfigOf(cluster)) });
  return { api, [Symbol.asyncDispose]: () => server.shutdown() };
}

Deno.test("A list is read in pages, of which one may be empty", { ignore: !hasOpenssl() }, async () => {
  const pages: Record<string, [string[], string]> = { first: [["a", "b"], "x+/="], "x+/=": [[], "y"], y: [["c"], ""] };
  await using served = await apiServing((query) => {
    assert.deepEqual([query.get("limit"), query.get("labelSelector")], ["500", "a=b"]);
    const [names, next] = pages[query.get("continue") ?? "first"];
    const items = names.map((name) => ({ metadata: { name, resourceVersion: "1" } }));
    return Response.json({ metadata: { resourceVersion: "7", continue: next }, items });
  });
  const { items, resourceVersion } = await served.api.list(kafkaTopics, { labelSelector: "a=b" });
  assert.deepEqual([items.map(({ metadata }) => metadata.name), resourceVersion], [["a", "b", "c"], "7"]);
});

Deno.test("A slow request ends only by its own client's timeout or stop", { ignore: !hasOpenssl() }, async () => {
  const answer = Promise.withResolvers<void>();
  await using served = await apiServing(async () => {
    await answer.promise;
    return Response.json({ metadata: { name: "t", resourceVersion: "1" } });
  });
  const stopped = new AbortController();
  const patient = served.api.get(kafkaTopics, "t");
  const stopping = assert.rejects(served.api.until(stopped.signal).get(kafkaTopics, "t"), /aborted/);
  await assert.rejects(served.api.withTimeout(50).get(kafkaTopics, "t"), /no response within 50 ms/);
  stopped.abort();
  await stopping;
  answer.resolve();
  assert.equal((await patient)?.metadata.name, "t");
});
