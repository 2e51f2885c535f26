import assert from "node:assert/strict";
import { isElsewhere, presentSite } from "../../../lib/backup/site.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

const former = { hosts: ["a", "b"], paths: { 0: "/data" } };

/** This broker has `host`. The other advertises `b`, and seems to run for `aliveMs`. */
function optionsOf(host: string, aliveMs: number, path = "/data") {
  const clock = new SimulatedClock();
  const endMs = clock.monotonicMs() + aliveMs;
  const brokers = () => [
    { nodeId: 0, isAlive: true, hosts: ["localhost", host] },
    { nodeId: 1, isAlive: clock.monotonicMs() < endMs, hosts: ["b"] },
  ];
  return { clock, config: BrokerConfig.of(), nodeId: 0, dataFolders: [path], brokers };
}

for (
  const [what, options, expected] of [
    ["a broker restarts alone", optionsOf("a", 0), false],
    ["one machine is replaced", optionsOf("c", Infinity), false],
    ["the folder has another path", optionsOf("a", Infinity, "/clone"), true],
    ["the known brokers only seem to run", optionsOf("c", 1000), true],
  ] as const
) {
  Deno.test(`A cluster is ${expected ? "at another" : "at the same"} site if ${what}`, async () => {
    const verdict = isElsewhere(options, former);
    await options.clock.advance(600_000);
    assert.equal(await verdict, expected);
  });
}

Deno.test("A site has no loopback hosts, and keeps the paths of the other brokers", () => {
  assert.deepEqual(presentSite(optionsOf("a", 0), { hosts: [], paths: { 1: "/mnt" } }), {
    hosts: ["a", "b"],
    paths: { 0: "/data", 1: "/mnt" },
  });
});
