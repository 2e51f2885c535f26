/** A request arrives again, or at another broker. It runs once, and never reaches something that nobody has confirmed. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { orders, startServed } from "../../clients/console/served.ts";
import { longSessions } from "../../support/brokers/cluster_load.ts";
import { losingRelay } from "../../support/clients/losing_relay.ts";
import { asItIs, askOnce, operate, tryOperation } from "../../support/clients/operations.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { send } from "./situation_rows.ts";

const OFFSET_COMMIT = 8;
const DELETE_TOPICS = 20;
const DELETE_RECORDS = 21;
const CREATE_PARTITIONS = 37;
const DELETE_GROUPS = 42;
const ALTER = 44;

/** Starts a broker that clients and other brokers reach only through a relay. */
async function behindRelay(cleanup) {
  const port = freePort();
  const relay = cleanup.use(await losingRelay(port));
  const settings = { ...longSessions, "advertised.listeners": `PLAINTEXT://127.0.0.1:${relay.port}` };
  return { relay, site: cleanup.use(await startServed({ port, settings, flags: ["--node-id", "0"] })) };
}

async function filled(site, topic, count) {
  await site.admin(`topics create ${topic} --partitions 1`);
  await site.write(topic, orders(0, count));
}

const recordCount = async (site, topic) =>
  (await startCommand(site.bootstrap, `consume ${topic} -f %p`).output()).length;
const described = async (site, topic) => JSON.parse(await site.admin(`topics describe ${topic} --json`))[0];
const listed = async (site, command) => JSON.parse(await site.admin(`${command} --json`));

Deno.test("After a lost answer, a command leaves a later topic or group of the same name alone", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { site, relay } = await behindRelay(cleanup);
  const kaas = (line) => tryAdmin(`${line} --bootstrap 127.0.0.1:${relay.port} --timeout 60`);
  const recreate = (topic) => async () => {
    await site.admin(`topics delete ${topic} --if-exists --yes`);
    await filled(site, topic, 5);
  };

  await t.step("topics delete --purge", async () => {
    await filled(site, "purged", 2);
    const lost = relay.lose((key) => key === DELETE_TOPICS, recreate("purged"));
    const { code, err } = await kaas("topics delete purged --purge --yes");
    await lost;
    assert.equal(code, 0, err);
    assert.deepEqual([await recordCount(site, "purged"), await listed(site, "topics deleted")], [5, []]);
  });

  // The requests that only validate end with that flag, and an empty list of tags.
  const isReal = (wanted) => (key, text) => key === wanted && !text.endsWith("\x01\x00");
  const changes = [
    [DELETE_RECORDS, (t) => `delete-records --topic ${t} --before-offset end --yes`],
    [CREATE_PARTITIONS, (t) => `topics alter ${t} --partitions 3`],
    [ALTER, (t) => `topics alter ${t} --config retention.ms=60000 --yes`],
    [OFFSET_COMMIT, (t) => `groups reset-offsets ${t} --topic ${t} --to-latest --execute`],
  ];
  for (const [key, line] of changes) {
    await t.step(`${line("T")} is repeated for the same topic only`, async () => {
      await filled(site, `same${key}`, 2);
      const [, same] = await Promise.all([relay.lose(isReal(key)), kaas(line(`same${key}`))]);
      assert.equal(same.code, 0, same.err);

      const topic = `other${key}`;
      await filled(site, topic, 2);
      const [, { code, err }] = await Promise.all([relay.lose(isReal(key), recreate(topic)), kaas(line(topic))]);
      assert.deepEqual([code, /may have been made/.test(err)], [1, true], err);
      assert.deepEqual([await recordCount(site, topic), (await described(site, topic)).partitions.length], [5, 1]);
      assert.doesNotMatch(await site.admin(`topics describe ${topic}`), /retention\.ms/);
      assert.deepEqual((await site.call("group", { group: topic })).body.offsets ?? [], []);
    });
  }

  await t.step("erase, which then does not advise the same offsets again", async () => {
    await filled(site, "erased", 2);
    const isErasure = (_, text) => text.includes('"offsets":[1]') && text.includes('"validateOnly":false');
    const [, { err }] = await Promise.all([
      relay.lose(isErasure, recreate("erased")),
      kaas("erase erased:0 --offset 1 --yes"),
    ]);
    assert.doesNotMatch(err, /repeat it$/m);
    assert.equal(await recordCount(site, "erased"), 5);
  });

  await t.step("groups delete", async () => {
    const commit = () => site.admin("groups reset-offsets g --topic purged --to-offset 1 --execute");
    await commit();
    const [, { err }] = await Promise.all([
      relay.lose((key) => key === DELETE_GROUPS, commit),
      kaas("groups delete g"),
    ]);
    assert.match(err, /may have been made/);
    assert.equal((await listed(site, "groups describe g"))[0].offsets[0].currentOffset, 1);
  });

  await t.step("an operation of kaas gets its first outcome, also from the restarted broker", async () => {
    const lost = relay.lose((_, text) => text.includes("CreateSnapshot"), async () => {
      await until(async () => (await listed(site, "snapshots list")).length === 1, "the snapshot");
      await site.terminate();
      await site.restart();
    });
    const [, { code, out }] = await Promise.all([lost, kaas("snapshots create --json")]);
    assert.deepEqual([code, (await listed(site, "snapshots list")).map(({ id }) => id)], [0, [JSON.parse(out).id]]);
  });
});

Deno.test("Any broker answers a repeated confirmation with its first outcome", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { site, relay } = await behindRelay(cleanup);
  const other = cleanup.use(
    await startServed({ settings: longSessions, dataFolder: site.dataFolder, flags: ["--node-id", "1"] }),
  );
  const [here, there] = await Array.fromAsync(
    [site, other],
    async ({ port }) => cleanup.use(await RawClient.connect(port)),
  );
  const previewed = async (at, operation, input) => {
    const { body: { id, params, state } } = await at.call(`${operation}/preview`, input);
    return { id, body: { ...params, state } };
  };
  await filled(site, "t", 3);

  await t.step("of an operation", async () => {
    const request = ["CreateSnapshot", { name: null, topics: ["t"] }, { id: crypto.randomUUID() }];
    const [first, second] = await Promise.all([here, there].map((client) => operate(client, ...request)));
    assert.deepEqual(second, first);
    assert.equal((await listed(site, "snapshots list")).length, 1);
  });

  await t.step("of the console, also for one of Kafka's requests", async () => {
    const confirmation = await previewed(site, "produce", { topic: "t", key: null, value: "once", headers: [] });
    const [first, second] = await Promise.all([site, other].map((at) => send(at, "produce", confirmation)));
    assert.deepEqual([second, first.error, await recordCount(site, "t")], [first, undefined, 4]);
  });

  await t.step("but no record gets onto the volume that way", async () => {
    const query = { id: crypto.randomUUID(), body: { topic: "t", partition: 0, offset: 0 } };
    assert.match((await send(site, "message", query)).error, /only a change can be confirmed/);
  });

  await t.step("an answer that is lost between the console and a broker", async () => {
    const cloning = await previewed(other, "cloneTopic", {
      snapshot: (await listed(site, "snapshots list"))[0].id,
      topic: "t",
      newName: "copy",
    });
    const lost = relay.lose((_, text) => text.includes("CloneTopic") && text.includes('"validateOnly":false'));
    const [, cloned] = await Promise.all([lost, send(other, "cloneTopic", cloning)]);
    assert.deepEqual([cloned.error, await recordCount(site, "copy")], [undefined, 3]);

    const deletion = await previewed(other, "deleteTopic", { topic: "copy" });
    const recreated = relay.lose((key) => key === DELETE_TOPICS, () => filled(site, "copy", 5));
    const [, deleted] = await Promise.all([recreated, send(other, "deleteTopic", deletion)]);
    assert.deepEqual([deleted.error, await recordCount(site, "copy")], [undefined, 5]);
  });

  await t.step("the broker checks the conditions against the volume", async () => {
    const confirmed = await asItIs(here, "copy");
    const [{ topicId }] = await listed(site, "topics deleted");
    await site.admin("topics alter copy --partitions 2");
    const undelete = (options) =>
      tryOperation(there, "UndeleteTopic", { topic: "copy", topicId, newName: "copy", replaces: true }, options);
    const fewer = { conditions: [{ ...confirmed.conditions[0], partitionCount: 1 }] };
    assert.match((await undelete(fewer)).errorMessage, /partitions of copy was 1, and is 2 now/);
    await site.admin("topics delete copy --yes");
    await filled(site, "copy", 4);
    assert.match((await undelete(confirmed)).errorMessage, /nothing was changed.*topic copy has been replaced/);
    assert.match((await undelete({})).errorMessage, /destroys the present topic copy needs the topic's ID/);
    assert.match((await undelete(await asItIs(here, "t"))).errorMessage, /a topic that the operation touches/);
    for (const client of [here, there]) {
      const erasure = await tryOperation(
        client,
        "EraseRecords",
        { topic: "copy", partition: 0, offsets: [0] },
        confirmed,
      );
      assert.match(erasure.errorMessage, /topic copy has been replaced/);
    }
    assert.equal(await recordCount(site, "copy"), 4);
  });

  await t.step("a request that the table does not describe is refused", async () => {
    const refusal = async (...request) => (await askOnce(here, ...request)).errorMessage;
    assert.match(await refusal("Rebalance", { isDryRun: true }), /isDryRun/);
    assert.match(await refusal("PurgeTopic", { topic: "copy" }), /topicId/);
    assert.match(await refusal("constructor"), /no such operation/);
    assert.match(await refusal("DescribeStatus", { stillOf: Array(1e6).fill([]) }), /too large/);
  });

  await t.step("after the death of the broker that has begun it, a change is not made again", async () => {
    // A stopped leader keeps the snapshot from ending.
    const request = ["CreateSnapshot", { name: "late", topics: null }, { id: crypto.randomUUID() }];
    const claims = () => globSync(`${site.dataFolder}/__cluster/confirmations/*.json`).length;
    const before = claims();
    Deno.kill(site.pid(), "SIGSTOP");
    assert.equal((await askOnce(there, ...request)).result, undefined);
    await until(() => claims() > before, "the claim");
    await other.kill();
    Deno.kill(site.pid(), "SIGCONT");
    using again = await RawClient.connect(site.port);
    assert.equal((await tryOperation(again, ...request)).errorCode, ErrorCode.REQUEST_TIMED_OUT);
    assert.equal((await listed(site, "snapshots list")).some(({ name }) => name === "late"), false);
  });
});
