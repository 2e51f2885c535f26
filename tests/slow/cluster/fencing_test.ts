/** Leaders that are deposed without noticing: paused, by another machine's clock, or by a controller that was deposed itself. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { Load, openFiles, promptBalancing, SESSION_MS, type TestCluster } from "../../support/brokers/cluster_load.ts";
import { fetchedRecords } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { type BrokerProcess, until } from "../../support/processes/broker_process.ts";
import { startController } from "../../support/processes/controller_process.ts";
import { clockOffBy, hasMachineClocks } from "../../support/processes/machine_clock.ts";
import { parseUnchecked } from "../../support/volumes/json_files.ts";

/** A client that knows one broker and no other, and goes on asking it whatever happens. */
class Stubborn {
  readonly #codes: ErrorCode[] = [];
  #asked = 0;

  private constructor(private readonly client: RawClient, private readonly topic: string) {}

  static async of(broker: BrokerProcess, topic: string): Promise<Stubborn> {
    return new Stubborn(await RawClient.connect(broker.port), topic);
  }

  /** Sends a record and a fetch of everything, and waits for no reply. */
  async ask(value: string): Promise<void> {
    const records = buildBatch({ timestamp: Date.now(), records: [{ value }] });
    await this.client.send(produceRequest, 9, {
      acks: -1,
      timeoutMs: 30_000,
      topicData: [{ name: this.topic, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
    });
    await this.client.send(fetchRequest, 12, {
      maxWaitMs: 0,
      minBytes: 0,
      forgottenTopicsData: [],
      topics: [{
        topic: this.topic,
        topicId: ZERO_UUID,
        partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 24 }],
      }],
    });
    this.#asked++;
  }

  /** What each record was answered with; fails if one of them was ever read. */
  async answers(): Promise<readonly ErrorCode[]> {
    for (; this.#asked > 0; this.#asked--) {
      const { body: produced } = await this.client.receive(produceResponse, 9);
      this.#codes.push(produced.responses[0].partitionResponses[0].errorCode as ErrorCode);
      const { body: fetched } = await this.client.receive(fetchResponse, 12);
      const { errorCode, records } = fetched.responses[0].partitions[0];
      const values = errorCode === ErrorCode.NONE
        ? fetchedRecords(records).map(({ value }) => new TextDecoder().decode(value!))
        : [];
      assert.deepEqual(values.filter((value) => value.startsWith("late")), [], "what was refused is read");
    }
    return this.#codes;
  }

  close(): void {
    this.client.close();
  }
}

function folderOf(cluster: TestCluster, topic: string): string {
  return `${cluster.dataFolder}/${topic}/`;
}

clusterTest(
  "Writes to a leader that was paused beyond its session are rejected and never consumed",
  { brokerCount: 2 },
  async (cluster) => {
    await cluster.createTopic("orders", 1);
    const load = new Load(cluster, "orders", 0);
    await load.progress(20);
    const paused = await cluster.leaderOf("orders", 0);
    const clients = await Promise.all([0, 1, 2].map(() => Stubborn.of(paused, "orders")));
    const askAll = async (round: string) => {
      for (const [i, client] of clients.entries()) await client.ask(`late ${round} ${i}`);
    };
    Deno.kill(paused.pid(), "SIGSTOP");
    for (let round = 0; round < 10; round++) await askAll(`paused ${round}`);
    await until(async () => await cluster.leaderOf("orders", 0) !== paused, "another leader");
    await load.progress(20, 60_000);
    Deno.kill(paused.pid(), "SIGCONT");
    for (let round = 0; round < 10; round++) await askAll(`resumed ${round}`);
    for (const client of clients) {
      const codes = new Set(await client.answers());
      assert.deepEqual([...codes], [ErrorCode.NOT_LEADER_OR_FOLLOWER]);
      client.close();
    }
    await until(
      () => openFiles(paused.pid(), folderOf(cluster, "orders")).length === 0,
      "the deposed leader to have closed everything",
    );
    await load.progress(20);
    await load.verify();
  },
);

clusterTest(
  "Brokers whose clocks are minutes apart keep their sessions, and replace a dead or paused broker",
  {
    brokerCount: 3,
    ignore: !hasMachineClocks,
    settings: promptBalancing,
    optionsOf: (index) => ({ environment: clockOffBy([0, 400, -500][index]) }),
  },
  async (cluster) => {
    await cluster.createTopic("orders", 6);
    await cluster.spread("orders", cluster.brokers);
    const loads = Array.from({ length: 6 }, (_, partition) => new Load(cluster, "orders", partition));
    for (const load of loads) await load.progress(20);
    const [first, second, third] = cluster.brokers;
    // To the others it is a process of another machine: nothing but the silence of its session says that it is gone.
    await second.kill();
    for (const load of loads) await load.progress(5, 60_000);
    await second.restart();
    await cluster.spread("orders", cluster.brokers);
    Deno.kill(third.pid(), "SIGSTOP");
    await until(async () => (await cluster.metadata([], first)).brokers.length === 2, "the paused one to be given up");
    for (const load of loads) await load.progress(5, 60_000);
    Deno.kill(third.pid(), "SIGCONT");
    await cluster.spread("orders", cluster.brokers);
    for (const load of loads) await load.progress(5, 60_000);
    for (const load of loads) await load.verify();
    for (const broker of [first, second]) assert.doesNotMatch(broker.logs(), /session (expired|revoked)/);
  },
);

clusterTest(
  "A deposed controller's late assignment is ignored and replaced",
  { brokerCount: 2 },
  async (cluster) => {
    await cluster.createTopic("orders", 2);
    await cluster.spread("orders", cluster.brokers);
    const loads = [0, 1].map((partition) => new Load(cluster, "orders", partition));
    for (const load of loads) await load.progress(5);
    const path = `${cluster.dataFolder}/__cluster/assignment.json`;
    const read = async () => parseUnchecked(await Deno.readTextFile(path));
    const before = await read();
    // As one that was elected before the present one would: its version is higher, its epoch is not.
    const late = {
      ...before,
      controllerEpoch: before.controllerEpoch - 1,
      assignmentVersion: before.assignmentVersion + 1000,
      partitions: before.partitions.map((one: { epoch: number }) => ({
        ...one,
        broker: "kaas-0",
        epoch: one.epoch + 7,
      })),
    };
    await Deno.writeTextFile(`${path}.late`, JSON.stringify(late));
    await Deno.rename(`${path}.late`, path);
    await until(async () => (await read()).controllerEpoch === before.controllerEpoch, "it to be replaced");
    const { partitions } = await read();
    assert.deepEqual(partitions, before.partitions, "no leader has changed");
    for (const load of loads) await load.progress(5);
    for (const load of loads) await load.verify();
    for (const broker of cluster.brokers) assert.doesNotMatch(broker.logs(), /"level":"error"/);
  },
);

clusterTest(
  "A standby controller replaces a paused or dead one, and a broker takes over if there is none",
  { brokerCount: 2 },
  async (cluster) => {
    const flags = ["--set", `broker.session.timeout.ms=${SESSION_MS}`];
    const controllers = [await startController(cluster.dataFolder, flags)];
    try {
      const [first] = controllers;
      await until(() => first.isActive(), "the only controller to be active");
      controllers.push(await startController(cluster.dataFolder, flags));
      const second = controllers[1];
      const epochs: number[] = [];
      const works = async (topic: string) => {
        await cluster.createTopic(topic, 2);
        await cluster.spread(topic, cluster.brokers);
        const path = `${cluster.dataFolder}/__cluster/assignment.json`;
        epochs.push(parseUnchecked(await Deno.readTextFile(path)).controllerEpoch);
      };
      await works("one");
      assert.ok(!second.isActive());
      const load = new Load(cluster, "one", 0);
      first.signal("SIGSTOP");
      await until(() => second.isActive(), "the other controller to be active");
      await works("two");
      first.signal("SIGCONT");
      await until(() => !first.isActive(), "the paused one to know");
      await works("three");
      await second.end("SIGKILL");
      await until(() => first.isActive(), "the first one to be active again");
      await works("four");
      assert.equal(await first.end(), 0);
      await works("five");
      assert.deepEqual(epochs, epochs.toSorted((a, b) => a - b), "the controller epoch never falls");
      assert.equal(new Set(epochs).size, 4, "and rises with each change of the controller");
      await load.progress(5);
      await load.verify();
    } finally {
      for (const controller of controllers) await controller.end("SIGKILL");
    }
  },
);
