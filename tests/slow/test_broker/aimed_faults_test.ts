/** Faults aim, account for themselves, and are found by `eachFailure`. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { batchOf } from "../../support/brokers/wire_broker.ts";
import { spawnTestBroker, startCluster } from "../../support/processes/test_broker.ts";
import { connect, join, send, startService, values } from "./support.ts";

const REFUSAL = { api: "Produce", error: "POLICY_VIOLATION" };
const { NONE, POLICY_VIOLATION } = ErrorCode;

/** Writes to the partitions of `t`, and returns their codes. */
async function write(client, ...indexes) {
  const partitionData = indexes.map((index) => ({ index, records: batchOf([`${index}`]) }));
  const request = { acks: -1, timeoutMs: 60_000, transactionalId: null, topicData: [{ name: "t", partitionData }] };
  const [{ partitionResponses }] = (await client.call("Produce", request, 12)).responses;
  assert.deepEqual(partitionResponses.map(({ index }) => index), indexes);
  return partitionResponses.map(({ errorCode }) => errorCode);
}

/** The loop of an adapter. Returns the report, or else the failures that were tried. */
async function eachFailure(kaas, language, body) {
  await kaas.call("beginSearch");
  const tried = [];
  do {
    if (await body().then(() => false, () => true)) return await kaas.call("endSearch", { language });
    tried.push(await kaas.call("nextFailure"));
  } while (tried.at(-1) !== null);
  return tried.slice(0, -1);
}

Deno.test("Aimed faults", async (t) => {
  await using process = spawnTestBroker();
  const step = (name, run) =>
    t.step(name, async () => {
      await using kaas = await startCluster(process, { topics: [{ name: "t", partitions: 3 }, "orders", "invoices"] });
      using client = await connect(kaas);
      await run(kaas, client);
    });

  await step("one partition fails, and the others are stored", async (kaas, client) => {
    await kaas.call("addFault", { ...REFUSAL, topic: "t", partition: 1, times: 1 });
    assert.deepEqual(await write(client, 0), [NONE]);
    assert.deepEqual(await write(client, 0, 1, 2), [NONE, POLICY_VIOLATION, NONE]);
    await kaas.call("addFault", { ...REFUSAL, topic: "t", partition: 1, applied: true });
    assert.deepEqual(await write(client, 1, 2), [POLICY_VIOLATION, NONE]);
    assert.deepEqual(await values(kaas, "t"), ["0", "0", "1", "2", "2"]);
  });

  await step("a fault for one partition reaches a fetch session, and a fetch that already waits", async (kaas) => {
    using member = await join(kaas, "g", "t");
    const { sessionId } = await member.fetch(0, { sessionEpoch: 0 });
    const next = (sessionEpoch, more) => member.fetch(0, { sessionId, sessionEpoch, topics: [], ...more });
    await kaas.call("hold", { api: "Fetch" });
    const waiting = next(1, { maxWaitMs: 600_000 });
    await kaas.call("waitForHold");
    await kaas.call("release");
    await kaas.call("addFault", { api: "Fetch", topic: "t", partition: 0, times: 2, error: "POLICY_VIOLATION" });
    assert.equal((await waiting).errorCode, NONE);
    assert.equal((await next(2)).errorCode, POLICY_VIOLATION);
    await send(kaas, "t", "x");
    assert.deepEqual(
      [await next(3), (await next(4)).values],
      [{ sessionId, errorCode: POLICY_VIOLATION, values: [] }, [
        "x",
      ]],
    );
  });

  await step("a rule picks the nth request of one client", async (kaas, client) => {
    using service = await connect(kaas, "service");
    await kaas.call("addFault", { ...REFUSAL, clientId: "service", nth: 2 });
    const codes = await Array.fromAsync([client, service, client, service, service], (one) => write(one, 0));
    assert.deepEqual(codes.flat(), [NONE, NONE, NONE, POLICY_VIOLATION, NONE]);
    assert.match(await kaas.call("logs"), /a rule has fired.*Produce t\/0 from service/);
  });

  await step("a rule picks a group, and can evict its member", async (kaas) => {
    using first = await join(kaas, "first", "t");
    using second = await join(kaas, "second", "t");
    await kaas.call("addFault", {
      api: "OffsetCommit",
      group: "second",
      topic: "t",
      partition: 0,
      times: 1,
      error: "POLICY_VIOLATION",
    });
    assert.deepEqual([await first.commit(0), await second.commit(0)], [NONE, POLICY_VIOLATION]);
    await kaas.call("addFault", { api: "OffsetCommit", group: "first", evict: "first" });
    assert.deepEqual([await first.commit(0), await second.commit(0)], [ErrorCode.UNKNOWN_MEMBER_ID, NONE]);
  });

  await step("a rule that never fires fails clear, reset and stop, once", async (kaas, client) => {
    await kaas.call("addFault", { ...REFUSAL, topic: "invoice" });
    await kaas.call("addFault", { ...REFUSAL, nth: 3 });
    await write(client, 0);
    await kaas.call("clearFaults");
    await assert.rejects(
      kaas.call("clear"),
      /"invoice".*latest requests were: Produce t\/0 from client\n.*only 1 of 3/,
    );
    assert.deepEqual(await values(kaas, "t"), []);
    await kaas.call("clear");
    for (const method of ["reset", "stop"]) {
      await kaas.call("hold", { api: "EndTxn" });
      await assert.rejects(kaas.call(method), /the hold .* never fired, since no EndTxn request came/);
    }
  });

  await step("a rule that could never fire is refused", async (kaas) => {
    const refuses = (fault, message) => assert.rejects(kaas.call("addFault", fault), message);
    await refuses({ ...REFUSAL, group: "g" }, /Produce names no group/);
    await refuses({ ...REFUSAL, partition: 1 }, /a partition needs a topic/);
    await refuses({ api: "Metadata", topic: "t", partition: 1, delayMs: 1 }, /Metadata is not handled by partition/);
    await refuses({ api: "Registry", error: "POLICY_VIOLATION" }, /give status/);
    await refuses({ api: "Produce", status: 503 }, /needs the api Registry/);
    await assert.rejects(kaas.call("release"), /there is no hold/);
  });

  await step("held requests have no effect, and go on in the order of their release", async (kaas, client) => {
    using other = await connect(kaas, "other");
    const holds = [await kaas.call("hold", { clientId: "client" }), await kaas.call("hold", { clientId: "other" })];
    await assert.rejects(kaas.call("waitForHold", { timeoutMs: 10 }), /"client".* never fired/);
    const writes = [write(client, 0), write(other, 1)];
    await kaas.call("waitForHold");
    assert.deepEqual(await values(kaas, "t"), []);
    await kaas.call("release", { hold: holds[1] });
    await writes[1];
    assert.deepEqual(await values(kaas, "t"), ["1"]);
    await kaas.call("release");
    assert.deepEqual(await writes[0], [NONE]);
  });

  await step("clear sends the responses that are delayed, and stop ends the waits", async (kaas) => {
    using client = await connect(kaas, "kaas");
    await kaas.call("addFault", { api: "Produce", delayMs: 3_600_000 });
    const writing = write(client, 0);
    await values(kaas, "t", { count: 1 });
    await kaas.call("clear");
    assert.deepEqual(await writing, [NONE]);
    const waiting = assert.rejects(values(kaas, "t", { count: 1, timeoutMs: 3_600_000 }), /stopped/);
    await kaas.call("stop");
    await waiting;
  });

  await step("the registry fails while Kafka works", async (kaas, client) => {
    const subjects = () =>
      fetch(`${kaas.registryUrl}/subjects`).then(async (reply) => [reply.status, await reply.text()][0]);
    await kaas.call("addFault", { api: "Registry", status: 503, times: 1 });
    assert.deepEqual([await write(client, 0), await subjects(), await subjects()], [[NONE], 503, 200]);
    await kaas.call("addFault", { api: "Registry", loseResponse: true });
    await assert.rejects(subjects());
  });

  const billsOnce = (kaas) => async () => {
    await send(kaas, "orders", "a");
    await kaas.call("waitUntilIdle");
    assert.deepEqual(new Set(await values(kaas, "invoices")), new Set(["a"]));
  };

  await step("eachFailure finds a lost write that the plain test misses", async (kaas) => {
    await using _ = await startService(kaas, (order, bill) => bill(order).catch(() => {}));
    for (
      const [language, code] of Object.entries({
        python: 'kaas.add_fault(api="Produce", topic="invoices", nth=1, error="UNKNOWN_SERVER_ERROR")',
        go: 'kaas.AddFault(kaastest.Fault{API: "Produce", Topic: "invoices", Nth: 1, Error: "UNKNOWN_SERVER_ERROR"})',
      })
    ) {
      const report = await eachFailure(kaas, language, billsOnce(kaas));
      assert.ok(report.includes(code), report);
      assert.match(report, /> Produce invoices\/0 from billing\n +OffsetCommit orders\/0 for group billing/);
    }
    assert.match(await eachFailure(kaas, "java", () => Promise.reject()), /fails even without a failure/);
    await assert.rejects(eachFailure(kaas, "java", () => Promise.resolve()), /nothing to try/);
  });

  await step("eachFailure tries each failure at each step of a service that is right", async (kaas) => {
    // KafkaJS then leaves its group, and starts again.
    const restart = (error) => Promise.reject(Object.assign(new Error(error.message), { retriable: true }));
    await using _ = await startService(kaas, (order, bill) => bill(order).catch(restart));
    const tried = await eachFailure(kaas, "java", billsOnce(kaas));
    assert.deepEqual(tried.map(({ api, error, evict }) => `${api} ${error ?? evict ?? "lost"}`), [
      "Produce UNKNOWN_SERVER_ERROR",
      "Produce lost",
      "Produce billing",
      "OffsetCommit COORDINATOR_LOAD_IN_PROGRESS",
      "OffsetCommit lost",
      "OffsetCommit billing",
    ]);
    assert.equal((await kaas.call("logs")).match(/a rule has fired/g).length, 6);
  });
});
