/** What the survivor tells clients when a broker has gone silent. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../../lib/protocol/messages/find_coordinator.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { longSessions } from "../../support/brokers/cluster_load.ts";
import { batchOf, fetchedValues, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { startController } from "../../support/processes/controller_process.ts";

const { NONE, NOT_LEADER_OR_FOLLOWER } = ErrorCode;

clusterTest(
  "After a broker hangs, librdkafka gets NOT_LEADER_OR_FOLLOWER for one partition to refresh metadata, without reordering",
  { brokerCount: 2, settings: longSessions },
  async (cluster) => {
    await cluster.createTopic("t", 2, {}, 0);
    const survivor = await cluster.leaderOf("t", 0);
    const victim = cluster.brokers.find((broker) => broker !== survivor)!;
    using connections = new DisposableStack();
    const [consumer, producer] = await Promise.all([0, 1].map(async () => {
      const wire = new WireClient(connections.use(await RawClient.connect(survivor.port)));
      await wire.nameSoftware("librdkafka", "2.16.0");
      return wire;
    }));
    const numbered = (baseSequence: number) =>
      batchOf([`${baseSequence}`], { producerId: 1, producerEpoch: 0, baseSequence });
    for (const partition of [0, 1]) await producer.append("t", numbered(0), { partition });
    const session = { sessionId: 0, sessionEpoch: 0 };
    const fetch = async (offsets = {}) => {
      const reply = await consumer.client.call(
        fetchRequest,
        fetchResponse,
        12,
        consumer.fetchInput("t", offsets, session),
      );
      Object.assign(session, { sessionId: reply.sessionId, sessionEpoch: session.sessionEpoch + 1 });
      return reply.responses.flatMap(({ partitions }) => partitions);
    };
    const fetchErrors = async () => (await fetch()).flatMap(({ errorCode }) => errorCode || []);
    await fetch({ 0: 1, 1: 1 });
    assert.deepEqual(await fetchErrors(), []);

    Deno.kill(victim.pid(), "SIGSTOP");
    connections.defer(() => Deno.kill(victim.pid(), "SIGCONT"));
    await until(async () => String(await fetchErrors()) === `${NOT_LEADER_OR_FOLLOWER}`, "the prompt", 60_000);
    assert.deepEqual(await fetchErrors(), []);
    assert.equal((await cluster.metadata([], survivor)).brokers.length, 1);

    assert.equal((await producer.produce("t", batchOf(["not idempotent"]))).errorCode, NONE);
    const repeated = { ...producer.produceInput("t", [numbered(0)]), transactionalId: "not prompted" };
    const { responses } = await producer.client.call(produceRequest, produceResponse, 12, repeated);
    assert.equal(responses[0].partitionResponses[0].errorCode, NONE);
    const both = producer.produceInput("t", [numbered(1), numbered(1)]);
    const { responses: [{ partitionResponses }] } = await producer.client.call(
      produceRequest,
      produceResponse,
      12,
      both,
    );
    assert.deepEqual(partitionResponses.map(({ errorCode }) => errorCode), [NOT_LEADER_OR_FOLLOWER, NONE]);
    assert.equal(partitionResponses[0].currentLeader.leaderId, -1);
    for (const [sequence, errorCode] of [[2, NOT_LEADER_OR_FOLLOWER], [1, NONE], [2, NONE]]) {
      const reply = await producer.produce("t", numbered(sequence));
      assert.deepEqual([reply.errorCode, reply.currentLeader.leaderId], [errorCode, -1]);
    }
    const prompted = (await fetch()).find(({ partitionIndex }) => partitionIndex === 0)!;
    assert.deepEqual(fetchedValues(prompted.records), ["not idempotent", "1", "2"]);
  },
);

clusterTest(
  "FindCoordinator gives librdkafka a dead coordinator's address until it has a successor",
  { brokerCount: 2, settings: longSessions },
  async (cluster) => {
    const [survivor, victim] = cluster.brokers;
    await using cleanup = new AsyncDisposableStack();
    const controller = await startController(cluster.dataFolder, ["--set", "broker.session.timeout.ms=600000"]);
    cleanup.defer(async () => void await controller.end("SIGKILL"));
    await until(() => controller.isActive(), "the dedicated controller", 60_000);
    const wire = new WireClient(cleanup.use(await RawClient.connect(survivor.port)));
    const ports = async () => {
      const request = { keyType: 0, coordinatorKeys: [..."abcdefghijklmnopqrstuvwxyz"] };
      const { coordinators } = await wire.client.call(findCoordinatorRequest, findCoordinatorResponse, 4, request);
      return new Set(coordinators.map(({ port }) => port));
    };
    await until(async () => (await ports()).has(victim.port), "a coordinator on the second broker");
    controller.signal("SIGSTOP");
    await victim.kill();
    await until(async () => (await ports()).has(-1), "COORDINATOR_NOT_AVAILABLE", 60_000);
    await wire.nameSoftware("librdkafka", "2.16.0");
    assert.deepEqual(await ports(), new Set([survivor.port, victim.port]));
  },
);
