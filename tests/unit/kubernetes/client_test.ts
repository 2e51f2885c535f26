import assert from "node:assert/strict";
import { connectToKubernetes } from "../../../lib/kubernetes/client.ts";
import { kafkaTopics, parseTopic, settingTexts } from "../../../lib/kubernetes/operator/shared/kinds.ts";

Deno.test("A 64-bit number in a resource is read and written back exactly", async () => {
  const stored =
    `{"metadata":{"name":"t","resourceVersion":"1"},"spec":{"config":{"retention.ms":9223372036854775807}}}`;
  let written = "";
  const realFetch = globalThis.fetch;
  const kubeconfig = await Deno.makeTempFile();
  await Deno.writeTextFile(
    kubeconfig,
    JSON.stringify({
      clusters: [{ name: "c", cluster: { server: "https://kube.invalid" } }],
      users: [{ name: "u", user: {} }],
      contexts: [{ name: "x", context: { cluster: "c", user: "u" } }],
      "current-context": "x",
    }),
  );
  const api = await connectToKubernetes({ kubeconfig });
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
    await Deno.remove(kubeconfig);
  }
});
