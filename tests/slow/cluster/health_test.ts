/** Health checks and partition states of brokers and controllers as processes: at start, paused, while they leave. */

import assert from "node:assert/strict";
import { Load, promptBalancing, SESSION_MS, TestCluster } from "../../support/brokers/cluster_load.ts";
import { admin } from "../../support/processes/admin.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { startController } from "../../support/processes/controller_process.ts";
import { type Answer, ask, healthPortOf } from "../../support/processes/health_checks.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const settings = { "health-listen": "127.0.0.1:0" };

async function statuses(port: number): Promise<(number | null)[]> {
  const answers = await Promise.all(["/livez", "/readyz", "/healthz"].map((path) => ask(port, path)));
  return answers.map((answer) => answer?.status ?? null);
}

Deno.test({
  name: "A broker reports its readiness and partition states at startup, after a pause and during shutdown",
  ignore: !brokersAreOwned || !brokerIsKaas,
  async fn() {
    const cluster = await TestCluster.start(2, { settings: { ...settings, ...promptBalancing } });
    try {
      const [first, second] = cluster.brokers;
      await cluster.createTopic("orders", 4);
      await cluster.spread("orders", cluster.brokers);
      const loads = [0, 1, 2, 3].map((partition) => new Load(cluster, "orders", partition));
      for (const load of loads) await load.progress(3);
      const port = healthPortOf(second);
      await until(async () => (await statuses(port)).every((status) => status === 200), "all to be well");
      const health = JSON.parse((await ask(port, "/healthz"))!.text);
      assert.deepEqual(
        [health.nodeId, health.session.valid, health.partitions],
        [1, true, {
          leading: 2,
        }],
      );

      const data = ["--data", cluster.dataFolder];
      const stated = await admin(["partitions", "orders", "--states", ...data]);
      assert.deepEqual(stated.map(({ state }: { state: string }) => state), Array(4).fill("leading"));
      assert.match(stated[0].why, /^it is assigned to this broker/);
      // A broker knows the same, less what only the folder has.
      const byBroker = await admin(["partitions", "orders", "--bootstrap", first.bootstrap]);
      const plain = await admin(["partitions", "orders", ...data]);
      assert.deepEqual(byBroker, plain);
      const wireBrokers = await admin(["brokers", "--bootstrap", second.bootstrap]);
      const folderBrokers = await admin(["brokers", ...data]);
      const common = (all: { nodeId: number; state: string; partitions: number }[]) =>
        all.map(({ nodeId, state, partitions }) => [nodeId, state, partitions]);
      assert.deepEqual(common(wireBrokers), common(folderBrokers));
      const facts = await admin(["cluster", "--bootstrap", first.bootstrap]);
      assert.deepEqual([facts.brokers.up, facts.partitions, facts.withoutLiveLeader], [2, 4, 0]);
      assert.match((await run(["admin", "cluster", "--bootstrap", "x:1", "--data", "y"])).err, /mutually exclusive/);

      // Paused for longer than a session, it answers nobody; then it serves again by itself.
      Deno.kill(second.pid(), "SIGSTOP");
      await until(
        async () => (await cluster.metadata([], first)).brokers.length === 1,
        "the paused broker to be given up",
        SESSION_MS * 5,
      );
      assert.deepEqual(await statuses(port), [null, null, null]);
      Deno.kill(second.pid(), "SIGCONT");
      await until(async () => (await statuses(port)).every((status) => status === 200), "it to be well again", 30_000);
      for (const load of loads) await load.progress(3);
      await until(
        async () => (await admin(["partitions", "--broker", "1", ...data])).length === 2,
        "it to have its share",
      );

      // It is ready until everything was handed over.
      const seen = new Set<string>();
      const leaving = second.terminate();
      for (let answer = await ask(port, "/readyz"); answer !== null; answer = await ask(port, "/readyz")) {
        seen.add(`${answer.status} ${answer.text.trim()}`);
      }
      assert.equal(await leaving, 0);
      for (const one of seen) assert.match(one, /^200 ok$|^503 stopping: everything was handed over$/);
      for (const load of loads) await load.progress(3);
      for (const load of loads) await load.verify();
    } catch (error) {
      for (const broker of cluster.brokers) console.error(`broker on ${broker.port}:\n${broker.logs()}`);
      throw error;
    } finally {
      await cluster.stop();
    }
  },
});

Deno.test({
  name: "A partition that cannot be opened makes its broker unhealthy, with the reason, but leaves it ready",
  ignore: !brokersAreOwned || !brokerIsKaas,
  async fn() {
    const cluster = await TestCluster.start(1, { settings });
    const [broker] = cluster.brokers;
    try {
      await cluster.createTopic("broken", 2);
      const good = new Load(cluster, "broken", 0);
      await good.progress(3);
      // What no volume would do: a file stands where the partition's folder was.
      await Deno.remove(`${broker.dataFolder}/broken/1`, { recursive: true });
      await Deno.writeTextFile(`${broker.dataFolder}/broken/1`, "");
      const bad = new Load(cluster, "broken", 1);
      const port = healthPortOf(broker);
      let unwell: Answer | null = null;
      await until(async () => {
        unwell = await ask(port, "/healthz");
        return unwell?.status === 503;
      }, "the stall to be seen");
      const { ready, reasons } = JSON.parse(unwell!.text);
      assert.equal(ready, true);
      assert.match(reasons.join(), /^broken\/1 is stalled: /);
      assert.deepEqual((await statuses(port)).slice(0, 2), [200, 200]);
      await good.progress(3);
      await Deno.remove(`${broker.dataFolder}/broken/1`, { recursive: true });
      await Deno.mkdir(`${broker.dataFolder}/broken/1`);
      await bad.progress(3);
      await until(async () => (await ask(port, "/healthz"))?.status === 200, "all to be well again");
      for (const load of [good, bad]) await load.verify();
    } catch (error) {
      console.error(`broker:\n${broker.logs()}`);
      throw error;
    } finally {
      await cluster.stop();
    }
  },
});

Deno.test({
  name: "Active and standby controllers report their health",
  ignore: !brokersAreOwned || !brokerIsKaas,
  async fn() {
    using dataFolder = temporaryFolder();
    const controllers = [];
    try {
      for (let i = 0; i < 2; i++) {
        controllers.push(await startController(dataFolder.path, ["--health-listen", "127.0.0.1:0"]));
      }
      for (const controller of controllers) {
        const port = Number(/"health":(\d+)/.exec(controller.logs())?.[1]);
        await until(async () => (await statuses(port)).every((status) => status === 200), "both to be well");
      }
      const refused = await startController(dataFolder.path, ["--health-listen", "nowhere"]);
      assert.equal(await refused.end(), 2);
      assert.match(refused.logs(), /--health-listen: "nowhere" is not accepted, expected HOST:PORT/);
    } finally {
      for (const controller of controllers) await controller.end("SIGKILL");
    }
  },
});
