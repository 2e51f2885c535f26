/**
 * A volume that does not answer for a while, as a file server that is away: brokers go on answering everything that needs no
 * volume, say what is wrong, acknowledge nothing, and lose nothing.
 */

import assert from "node:assert/strict";
import { finishesWithin, systemClock } from "../../../lib/base/clock.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { Load, SESSION_MS, TestCluster } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { ask, healthPortOf } from "../../support/processes/health_checks.ts";
import { hasSillyVolumes, sillyVolume } from "../../support/volumes/silly_volume.ts";

/** Each broker is asked so often while the volume hangs, well past the end of all sessions. */
const ROUNDS = 20;

Deno.test({
  name: "A volume that hangs for longer than the session stops no broker, and loses nothing",
  ignore: !brokersAreOwned || !brokerIsKaas || !hasSillyVolumes,
  async fn() {
    const volume = await sillyVolume();
    const cluster = await TestCluster.start(2, {
      dataFolder: `${volume.folder}/data`,
      settings: { "health-listen": "127.0.0.1:0" },
    });
    try {
      await cluster.createTopic("orders", 4);
      await cluster.spread("orders", cluster.brokers);
      const loads = [0, 1, 2, 3].map((partition) => new Load(cluster, "orders", partition));
      for (const load of loads) await load.progress(5);

      volume.hang();
      const before = loads.map(({ acknowledged }) => acknowledged);
      const hungMs = performance.now();
      const reasons = new Set<string>();
      const askAll = async () => {
        for (let round = 0; round < ROUNDS; round++) {
          for (const broker of cluster.brokers) {
            const client = await RawClient.connect(broker.port);
            const { errorCode } = await client.call(apiVersionsRequest, apiVersionsResponse, 3, {
              clientSoftwareName: "test",
              clientSoftwareVersion: "1",
            });
            client.close();
            assert.equal(errorCode, 0);
            const answers = await Promise.all(["/livez", "/healthz"].map((path) => ask(healthPortOf(broker), path)));
            assert.equal(answers[0]?.status, 200, "it is of use to let it run");
            if (answers[1]?.status === 503) {
              JSON.parse(answers[1].text).reasons.forEach((one: string) => reasons.add(one));
            }
          }
          await new Promise((resolve) => setTimeout(resolve, (3 * SESSION_MS) / ROUNDS));
        }
      };
      assert.ok(await finishesWithin(systemClock, 120_000, askAll()), "a broker hangs with its volume");
      assert.ok(performance.now() - hungMs > 2 * SESSION_MS);
      assert.match([...reasons].join("\n"), /volume/);
      // At most the request that each load had under way when the volume stopped.
      for (const [i, load] of loads.entries()) assert.ok(load.acknowledged <= before[i] + 1);

      volume.goOn();
      for (const load of loads) await load.progress(5, 60_000);
      for (const broker of cluster.brokers) {
        await until(async () => (await ask(healthPortOf(broker), "/healthz"))?.status === 200, "all to be well again");
      }
      for (const load of loads) await load.verify();
    } catch (error) {
      for (const broker of cluster.brokers) console.error(`broker on ${broker.port}:\n${broker.logs()}`);
      throw error;
    } finally {
      volume.goOn();
      await cluster.stop();
      await volume.unmount();
    }
  },
});
