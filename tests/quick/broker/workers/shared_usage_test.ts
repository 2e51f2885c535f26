import assert from "node:assert/strict";
import { once } from "node:events";
import { systemRandom } from "../../../../lib/base/clock.ts";
import { SharedUsage, usageMemory } from "../../../../lib/broker/workers/shared_usage.ts";

const terms = { rate: 1000, burstSeconds: 1 };

Deno.test("Workers share a quota's token bucket, and clock skew between them does not refill it", () => {
  const memory = usageMemory(systemRandom);
  const [one, other] = [0, 495].map((offsetMs) => new SharedUsage(memory, offsetMs).bucket("alice"));
  assert.equal(one.take(1000, terms, 500), 0);
  assert.equal(other.take(250, terms, 0), 250);
  assert.equal(one.debtMs(terms, 500), 250);
  assert.equal(other.level(terms, 505), 250);
});

Deno.test("A flood of client IDs does not reset a throttled client's quota in SharedUsage", () => {
  const { bucket } = new SharedUsage(usageMemory(systemRandom));
  bucket("alice").take(5000, terms, 1);
  for (let id = 0; id < 300_000; id++) bucket(`${id}`).take(1, terms, 1);
  assert.equal(bucket("alice").debtMs(terms, 1), 4000);
});

Deno.test("SharedUsage loses no increment when threads count concurrently", async () => {
  const usage = new SharedUsage(usageMemory(systemRandom));
  const code = `import { SharedUsage } from "${import.meta.resolve("../../../../lib/broker/workers/shared_usage.ts")}";
    self.onmessage = ({ data }) => {
      const { count } = new SharedUsage(data);
      for (count("ready", 1); count("ready", 0) < 2;);
      for (let i = 0; i < 300000; i++) count("key", 1);
      self.postMessage("done");
    };`;
  await Promise.all([1, 2].map(async () => {
    const thread = new Worker(`data:text/javascript,${encodeURIComponent(code)}`, { type: "module" });
    thread.postMessage(usage.memory);
    await once(thread, "message");
    thread.terminate();
  }));
  assert.equal(usage.count("key", 0), 600_000);
});
