/** No single user or stranger takes the broker down, or keeps others from their share. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { LooseClient, servedApis } from "../../support/clients/loose_client.ts";
import { isFullSize, sized } from "../../support/full_size.ts";
import { scrape } from "../../support/metrics/scrape.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import {
  BesiegedBroker,
  fillState,
  greedyUsers,
  hugeCertificates,
  hugeMessages,
  manyGroupsFrame,
  stateRequests,
  unfinishedRequests,
} from "../../support/security/besieged_broker.ts";
import { largestRequests, MAX_ELEMENTS } from "../../support/security/largest_requests.ts";
import { hasOpenssl } from "../../support/security/pki.ts";

const ignore = !hasOpenssl() || !brokersAreOwned || !brokerIsKaas;
const [SCALE, CONNECTIONS] = isFullSize ? [1, 20] : [1 / 8, 4];
const MIB = 1 << 20;

Deno.test(sized("The largest requests of every API end no session and lose nothing"), { ignore }, async () => {
  await using broker = await BesiegedBroker.start({
    "max.request.elements": `${SCALE * MAX_ELEMENTS}`,
    // Too little for all connections at once.
    "client.memory.max.bytes": `${SCALE * 256 * MIB}`,
    "group.initial.rebalance.delay.ms": "0",
  });
  const unanswered = new Set(servedApis.keys());
  for (const { title, frame } of largestRequests(broker.target, SCALE)) {
    const bytes = frame();
    const answers = await broker.during(Promise.all(greedyUsers.map((user) => broker.flood(user, CONNECTIONS, bytes))));
    if (answers.includes(CONNECTIONS)) unanswered.delete(title.split(" ")[0]);
  }
  assert.deepEqual([...unanswered], []);
  assert.equal(/.*too many elements.*/.exec(broker.process.logs())?.[0], undefined);
  assert.ok(broker.peakBytes() < 1024 * MIB);
  assert.ok(await broker.pool("responses", "shortages_total") > 0);
  await broker.verify();
});

Deno.test(sized("A broker with default settings withstands abusive clients"), { ignore }, async (t) => {
  await using broker = await BesiegedBroker.start();
  const logged = (line: RegExp) => until(() => line.test(broker.process.logs()), `${line}`);

  await t.step("one user's flood of denials does not suppress another's in the audit log", async () => {
    await broker.flood("nobody", 1, manyGroupsFrame(5000));
    await broker.as("tenant", 1, (client) => client.call("DescribeGroups", { groups: ["payroll"] }));
    await logged(/access denied.*User:tenant.*payroll/);
  });
  await t.step("oversized client certificates fail authentication", async () => {
    await broker.during(hugeCertificates(broker, 200 * SCALE));
    await logged(/authentication failed.*the certificates take 6\d{4} bytes/);
  });
  await t.step("huge requests from a user without ACLs do not stall the broker", async () => {
    assert.equal(await broker.during(broker.flood("nobody", 60, manyGroupsFrame(260_000))), 0);
    assert.equal(await broker.during(broker.flood("nobody", 60, manyGroupsFrame(32_000))), 60);
    await broker.admin.raw.sendBytes(manyGroupsFrame(40_000));
    assert.notEqual(await broker.admin.raw.receiveFrame(), null, "an administrator may ask for more");
  });
  await t.step("a user with Describe on all groups may send very large group requests", async () => {
    await broker.admin.grant({ principal: "User:monitor", type: "group", name: "*", operation: "Describe" });
    const topics = [{ name: "t", partitionIndexes: Array.from({ length: 1000 }, (_, index) => index) }];
    const groups = Array.from({ length: 50 }, (_, index) => ({ groupId: `g${index}`, topics }));
    const [fetched] = await broker.as("monitor", 1, (client) => client.call("OffsetFetch", { groups }, 8));
    assert.equal(fetched.groups.length, 50);
    assert.equal(await broker.flood("monitor", 1, manyGroupsFrame(40_000)), 1);
  });
  await t.step("a user without ACLs gets no fetch session", async () => {
    const sessionOf = (user: string, length: number) => {
      const topics = [{ topic: "t", partitions: Array.from({ length }, (_, partition) => ({ partition })) }];
      return broker.as(
        user,
        1,
        async (client) => (await client.call("Fetch", { sessionEpoch: 0, topics }, 12)).sessionId,
      );
    };
    assert.deepEqual(await sessionOf("nobody", 30_000), [0]);
    await assert.rejects(sessionOf("nobody", 250_000));
    assert.equal(await broker.pool("fetchSessions"), 0);
    assert.notDeepEqual(await sessionOf("tenant", 1), [0]);
  });
  await t.step(
    "incomplete requests use at most 200 MiB, and Produce continues",
    () =>
      unfinishedRequests(broker, async () => {
        await broker.produce(900_000);
        await until(async () => await broker.pool("requests", "shortages_total") > 0, "the limit");
        assert.equal(await broker.pool("requests"), 200 * MIB);
      }),
  );
  await t.step("the console answers 503 to all but one of 64 concurrent requests for a huge record", async () => {
    assert.deepEqual((await broker.during(hugeMessages(broker))).sort(), [200, ...new Array(63).fill(503)]);
  });
  await t.step("CreateDelegationToken with 30,000 renewers returns POLICY_VIOLATION", async () => {
    const renewers = new Array(30_000).fill({ principalType: "User", principalName: "" });
    const [refused] = await broker.as("nobody", 1, (client) => client.call("CreateDelegationToken", { renewers }));
    assert.equal(refused.errorCode, ErrorCode.POLICY_VIOLATION);
  });
  await logged(/audit events were dropped.*"of":"User:nobody"/);
  assert.ok(broker.peakBytes() < 1024 * MIB, `${broker.peakBytes()} bytes`);
  await broker.verify();
});

Deno.test("FindCoordinator may exceed max.request.elements if the user has that many groups", { ignore }, async () => {
  await using broker = await BesiegedBroker.start({ "max.request.elements": "4096" });
  const coordinatorKeys = Array.from({ length: 5000 }, (_, index) => `t-with-a-long-name-${index}`);
  const find = () => broker.as("tenant", 1, (client) => client.call("FindCoordinator", { coordinatorKeys }, 4));
  await assert.rejects(find());
  await broker.as("tenant", 50, async (client, first) => {
    for (const groupId of coordinatorKeys.filter((_, at) => at % 50 === first)) {
      await until(async () => await stateRequests.offsets(client, groupId, "t") === 0, "a commit");
    }
  });
  assert.equal((await find())[0].coordinators.length, coordinatorKeys.length);
});

for (const [kind, request] of Object.entries(stateRequests)) {
  Deno.test(`client.memory.max.bytes limits one user's ${kind}, and not other users`, { ignore }, async () => {
    await using broker = await BesiegedBroker.start({
      "client.memory.max.bytes": `${2 * MIB}`,
      "queued.max.request.bytes": `${5 * MIB}`,
      "group.initial.rebalance.delay.ms": "0",
    });
    using tenant = await LooseClient.connect(broker.ports.sasl, "tenant");
    for (const api of ["ListGroups", "ListTransactions"]) {
      await until(async () => (await tenant.call(api, {})).errorCode === 0, "the shards");
    }
    assert.equal(await request(tenant, "t", "t"), 0);
    const refusals = [
      ErrorCode.INVALID_COMMIT_OFFSET_SIZE,
      ErrorCode.GROUP_MAX_SIZE_REACHED,
      ErrorCode.POLICY_VIOLATION,
    ];
    for (const code of await fillState(broker, kind, 1000, 4)) {
      assert.ok(refusals.some((one) => one === code), `${code}`);
    }
    const used = await broker.pool("coordinators");
    assert.ok(used > MIB / 2 && used <= MIB, `${used} bytes`);
    const hits = 'kaas_limit_hits_total{setting="client.memory.max.bytes",client="User:tenant"}';
    assert.ok((await scrape(broker.ports.health))[hits] > 0);
    await until(() => /reached a limit.*client.memory.max.bytes.*User:tenant/.test(broker.process.logs()), "the log");
    const health = await run(["health", "--bootstrap", broker.process.bootstrap]);
    assert.match(health.out, /client.memory.max.bytes limits User:tenant/);
    // A second classic member would wait for the first.
    if (kind !== "classic members") assert.equal(await request(tenant, "t", "t"), 0, "what exists goes on");
    assert.deepEqual(await broker.as("ordinary", 1, (client) => request(client, "orders", "orders")), [0]);
    assert.equal(await broker.pool("requests", "limit_bytes"), 5 * MIB);
    if (kind !== "offsets") return;
    const { groups } = await broker.admin.call("ListGroups", {});
    await broker.admin.call("DeleteGroups", { groupsNames: groups.map((one: { groupId: string }) => one.groupId) });
    assert.equal(await broker.pool("coordinators"), 0);
  });
}
