/**
 * Kafka Streams with exactly_once_v2: a stateful aggregation behind a repartition topic, while broker and application are
 * killed again and again. Each record counts once: every group's counts are 1, 2, 3 … in order, and nothing else.
 */

import assert from "node:assert/strict";
import { createAndAwaitTopic } from "../../support/clients/client_suite.ts";
import { tool } from "../../support/clients/kafka_tools.ts";
import { committed } from "../../support/clients/read_committed.ts";
import { Application, countsOf, GROUPS } from "../../support/clients/streams_application.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { adminText, tryAdmin } from "../../support/processes/admin.ts";
import { brokersAreOwned, startBroker, until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const RECORDS = 100_000;
const PARTITIONS = 2;

/** Adds a second process to a streams group, and then manages the group with the tools of Kafka and kaas. */
async function scaleAndManage(bootstrap: string, first: Application, second: Application): Promise<void> {
  const groups = (...args: string[]) => tool("kafka-streams-groups", ["--bootstrap-server", bootstrap, ...args]);
  const counter = (...args: string[]) => groups("--group", "counter", ...args);
  const becomes = (wanted: RegExp) =>
    until(
      async () => wanted.test((await tryAdmin(["groups", "describe", "counter", "--bootstrap", bootstrap])).out),
      `${wanted}`,
      60_000,
    );
  try {
    await becomes(
      /streams group, Stable, assignor sticky, 2 members[^]*STANDBY\n(.* in:\d +[01]_\d,[01]_\d +1_\d\n){2}/,
    );
    const knowsBoth = ({ said }: Application) => /active on (\w+), standby on (?!\1)/.test(said);
    await until(() => knowsBoth(first) && knowsBoth(second), "both to know where the state is", 60_000);
    assert.match(await groups("--list", "--state"), /counter +Stable/);
    assert.match(await counter("--describe", "--members"), /ACTIVE.*STANDBY/);
    assert.match(await counter("--describe", "--offsets"), /counter +in +1 +0/);
    assert.match(await counter("--describe", "--topology"), /KSTREAM-AGGREGATE.*counts/);
  } finally {
    await second.kill();
  }
  await first.kill();
  await becomes(/Empty/);
  await counter("--reset-offsets", "--input-topic", "in", "--to-offset", "7", "--execute");
  await becomes(/\nin +0 +7 /);
  assert.match(await adminText(["topics", "list", "--bootstrap", bootstrap]), /counter-counts-changelog/);
  await counter("--delete", "--delete-all-internal-topics");
  assert.doesNotMatch(
    await adminText(["groups", "list", "--bootstrap", bootstrap]) +
      await adminText(["topics", "list", "--bootstrap", bootstrap]),
    /counter/,
  );
}

const settings = {
  "group.streams.initial.rebalance.delay.ms": "0",
  "group.streams.num.standby.replicas": "1",
  "group.streams.min.heartbeat.interval.ms": "300",
  "group.streams.heartbeat.interval.ms": "300",
  "group.streams.min.session.timeout.ms": "6000",
  "group.streams.session.timeout.ms": "6000",
};

for (const protocol of ["classic", "streams"]) {
  Deno.test({
    name: `Kafka Streams, ${protocol} protocol: an aggregation is exact though broker and application are killed`,
    ignore: !brokersAreOwned || clientCommand("kafka-streams") === null || clientCommand("kafka-clients-4.4") === null,
    fn: async () => {
      const broker = await startBroker({ settings });
      using temporary = temporaryFolder();
      const stateFolder = temporary.path;
      const client = ClientProcess.start("kafka-clients-4.4", broker.bootstrap)!;
      let application: Application | null = null;
      try {
        await createAndAwaitTopic(client, "in", PARTITIONS);
        // One partition: the counts of a group are in order there.
        await createAndAwaitTopic(client, "out");
        await client.produce({
          topic: "in",
          generate: { count: RECORDS, prefix: "k", partitions: PARTITIONS },
          lingerMs: 20,
          batchBytes: 100_000,
        });
        const app = application = new Application(broker.bootstrap, stateFolder, protocol);
        const stable = async () => {
          const found = client.start<{ offset: number }>("offset", { topic: "out", at: "latest", config: committed });
          return (await found.result).offset;
        };
        for (
          const [share, victim] of [[0.1, "broker"], [0.3, "application"], [0.5, "broker"], [0.6, "both"]] as const
        ) {
          await until(async () => await stable() >= share * RECORDS, `${share} of the output`, 90_000);
          if (victim !== "application") await broker.kill();
          if (victim !== "broker") await app.kill();
          if (victim !== "application") await broker.restart();
          if (victim !== "broker") app.restart();
        }
        let counts = new Map<string, number>();
        let seen = 0;
        // Markers and aborted records have offsets, too: the end of the log says only that it may be complete.
        for (let end = RECORDS; seen < RECORDS; end++) {
          await until(async () => await stable() >= end, "the rest of the output", 60_000);
          end = await stable();
          const { records } = await client.start<{ records: [number, string][] }>("consume", {
            topic: "out",
            from: 0,
            keysOnly: true,
            config: committed,
            untilPosition: end,
            timeoutMs: 60_000,
          }).result;
          counts = countsOf(records.map(([, key]) => key));
          seen = records.length;
        }
        assert.equal(seen, RECORDS);
        assert.equal(counts.size, GROUPS);
        for (const count of counts.values()) assert.equal(count, RECORDS / GROUPS);
        if (protocol === "streams" && clientCommand("kafka-tools") !== null) {
          await scaleAndManage(
            broker.bootstrap,
            app,
            new Application(broker.bootstrap, stateFolder, protocol, "second"),
          );
        }
      } catch (error) {
        console.error(application?.said.split("\n").slice(-30).join("\n"));
        console.error(broker.logs().split("\n").slice(-20).join("\n"));
        throw error;
      } finally {
        await application?.kill().catch(() => {});
        await client.close();
        await broker.stop();
      }
    },
  });
}
