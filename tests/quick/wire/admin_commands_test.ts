/** `kaas admin topics|groups|configs|delete-records` against a running broker, as a person and as a program call them. */

import assert from "node:assert/strict";
import { backupStatus } from "../../../lib/admin/operations/snapshots.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { connectTcp } from "../../../lib/network/client/transport.ts";
import { joinGroupRequest, joinGroupResponse } from "../../../lib/protocol/messages/join_group.ts";
import { type WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { commitOffset } from "../../support/clients/offsets.ts";
import { run as runCommand } from "../../support/processes/command_line.ts";
import { temporaryFile } from "../../support/volumes/temporary_folder.ts";

interface Admin {
  readonly wire: WireBroker;
  /** Runs a command that must work; resolves to what it says. */
  says(...args: string[]): Promise<string>;
  // deno-lint-ignore no-explicit-any -- whatever the command prints
  json(...args: string[]): Promise<any>;
  /** Runs a command that must fail; resolves to its complaint. */
  complains(code: number, ...args: string[]): Promise<string>;
}

async function withAdmin(test: (admin: Admin) => Promise<void>): Promise<void> {
  await withWireBroker(async (wire) => {
    const run = (args: string[]) =>
      runCommand(["admin", ...args, "--bootstrap", `127.0.0.1:${wire.port}`], { readTextFile: Deno.readTextFile });
    const says = async (...args: string[]) => {
      const { code, out, err } = await run(args);
      assert.equal(code, 0, err);
      return out;
    };
    await test({
      wire,
      says,
      json: async (...args) => JSON.parse(await says(...args, "--json")),
      complains: async (code, ...args) => {
        const outcome = await run(args);
        assert.equal(outcome.code, code, outcome.out);
        return outcome.err;
      },
    });
  });
}

Deno.test("A kaas admin command without a subcommand runs its default, and a mistyped one is an error", async () => {
  await withAdmin(async ({ wire, says, json, complains }) => {
    await says("topics", "create", "orders");
    await commitOffset(wire.client, "billing", "orders", 0);
    assert.match(await says("topics"), /orders/);
    assert.match(await says("groups"), /billing/);
    for (const name of ["topics", "groups", "schemas", "transactions", "users", "quotas", "snapshots"]) {
      assert.deepEqual(await json(name), await json(name, "list"));
      assert.match(await complains(2, name, "lsit"), /unknown command 'lsit', did you mean list\?/);
    }
    assert.equal(await says("configs"), await says("configs", "describe", "--all-brokers"));
    assert.match(await says("topics", "--help"), /undelete[^]*The default subcommand is list/);
  });
});

Deno.test("kaas admin topics creates, lists, describes, expands and deletes topics", async () => {
  await withAdmin(async ({ wire, says, json, complains }) => {
    assert.equal(
      await says("topics", "create", "orders", "--partitions", "2", "--config", "retention.ms=60000"),
      "topic orders created with 2 partitions\n",
    );
    assert.equal(await says("topics", "create", "orders", "--if-not-exists"), "");
    assert.match(await complains(1, "topics", "create", "orders"), /create: topic orders already exists/);
    assert.match(await complains(1, "topics", "create", "x", "--config", "retentoin.ms=1"), /retention\.ms/);
    assert.match(await complains(2, "topics", "create", "x", "--partitions", "0"), /at least 1/);

    assert.match(await says("topics", "list"), /^TOPIC +PARTITIONS +SIZE +IN\/S +OUT\/S\norders +2( +0 B){3}\n$/);
    const [listed] = await json("topics", "list");
    assert.deepEqual([listed.topic, listed.partitions, listed.internal], ["orders", 2, false]);

    await wire.append("orders", { records: [{ value: "a" }, { value: "b" }] });
    const [described] = await json("topics", "describe", "orders");
    assert.deepEqual(described.configs, { "retention.ms": "60000" });
    assert.deepEqual(
      described.partitions.map((one: Record<string, number>) => [one.partition, one.leader, one.logEndOffset]),
      [[0, 0, 2], [1, 0, 0]],
    );
    const text = await says("topics", "describe", "orders");
    assert.match(text, /^orders: 2 partitions, id .*\n {2}retention\.ms=60000\n/);
    assert.match(text, /PARTITION +LEADER +EPOCH +START +END +SIZE/);

    assert.equal(await says("topics", "alter", "orders", "--partitions", "3"), "topic orders has 3 partitions now\n");
    assert.match(await complains(1, "topics", "alter", "orders", "--partitions", "1"), /fewer/);
    assert.match(await complains(1, "topics", "describe", "nowhere"), /there is no topic nowhere/);

    assert.match(await complains(1, "topics", "delete", "orders"), /Nothing was changed/);
    assert.equal(await says("topics", "delete", "orders", "--yes", "--purge"), "topic orders deleted\n");
    assert.match(await complains(1, "topics", "delete", "orders", "--yes"), /topic orders/);
    assert.equal(await says("topics", "delete", "orders", "--yes", "--if-exists"), "");
    assert.deepEqual(await json("topics", "list"), []);
  });
});

Deno.test("kaas admin configs alters topic and broker settings, and describes them with their sources", async () => {
  await withAdmin(async ({ wire, says, json, complains }) => {
    await wire.createTopic("orders");
    assert.match(
      await says("configs", "describe", "--topic", "orders"),
      /topic orders: all settings have their default/,
    );
    assert.equal(
      await says("configs", "alter", "--topic", "orders", "--set", "retention.ms=1000", "--dry-run"),
      "settings of topic orders would be changed\n",
    );
    assert.deepEqual((await json("configs", "describe", "--topic", "orders"))[0].configs, []);
    await says("configs", "alter", "--topic", "orders", "--set", "retention.ms=1000", "--set", "segment.bytes=2000000");
    const [{ configs }] = await json("configs", "describe", "--topic", "orders");
    assert.deepEqual(
      configs.map((config: Record<string, string>) => [config.name, config.value, config.source]),
      [["retention.ms", "1000", "topic"], ["segment.bytes", "2000000", "topic"]],
    );
    await says("configs", "alter", "--topic", "orders", "--delete", "retention.ms");
    const text = await says("configs", "describe", "--topic", "orders");
    assert.match(
      text,
      /NAME +VALUE +FROM +OVERRIDES\nsegment\.bytes +2000000 +topic +default: log\.segment\.bytes=1073741824\n/,
    );
    assert.ok((await json("configs", "describe", "--topic", "orders", "--all"))[0].configs.length > 20);

    await says("configs", "alter", "--broker", "0", "--set", "log.retention.ms=5000");
    await says("configs", "alter", "--all-brokers", "--set", "log.retention.ms=6000");
    const [broker, all] = await json("configs", "describe", "--broker", "0", "--all-brokers");
    const retention = broker.configs.find((config: Record<string, string>) => config.name === "log.retention.ms");
    assert.deepEqual([retention.value, retention.source], ["5000", "broker"]);
    assert.equal(all.resource, "all brokers");

    assert.match(
      await complains(1, "configs", "alter", "--topic", "orders", "--set", "retenton.ms=1"),
      /retention\.ms/,
    );
    assert.match(await complains(1, "configs", "describe", "--topic", "nowhere"), /topic nowhere/);
    assert.match(
      await complains(2, "configs", "describe"),
      /--topic TOPIC, --group GROUP, --broker ID or --all-brokers/,
    );
    assert.match(await complains(2, "configs", "alter", "--topic", "orders"), /--set NAME=VALUE or --delete NAME/);
    assert.match(await complains(1, "configs", "describe", "--broker", "9"), /broker 9/);
  });
});

Deno.test("kaas admin --json prints changes as JSON, and errors go to stderr", async () => {
  await withAdmin(async ({ json, complains }) => {
    const [created] = await json("topics", "create", "orders", "--partitions", "2");
    assert.deepEqual([created.topic, created.partitions, created.topicId.length], ["orders", 2, 36]);
    assert.deepEqual(await json("topics", "create", "orders", "--if-not-exists"), []);
    assert.deepEqual(await json("topics", "alter", "orders", "--partitions", "3"), { topic: "orders", partitions: 3 });
    assert.deepEqual(await json("configs", "alter", "--topic", "orders", "--set", "retention.ms=5"), [
      { resource: "topic orders", changes: { "retention.ms": "5" } },
    ]);
    assert.match(await complains(1, "topics", "create", "or_ders", "or.ders", "--json"), /collides/);
    assert.match(await complains(1, "topics", "create", "not a name", "--json"), /characters other than/);
    assert.match(
      await complains(1, "delete-records", "--topic", "orders:9", "--before-offset", "0", "--yes"),
      /partition 9/,
    );
    assert.match(
      await complains(1, "delete-records", "--topic", "no:0", "--before-offset", "0", "--yes"),
      /no topic no/,
    );
    assert.deepEqual(await json("topics", "delete", "orders", "--yes", "--purge"), [{
      topic: "orders",
      expiresMs: null,
    }]);
  });
});

Deno.test("kaas admin groups lists groups, describes them with their lag, and deletes them", async () => {
  await withAdmin(async ({ wire, says, json, complains }) => {
    await wire.createTopic("orders");
    await wire.append("orders", { records: [{ value: "a" }, { value: "b" }, { value: "c" }] });
    await commitOffset(wire.client, "billing", "orders", 1);
    assert.match(
      await says("groups", "list"),
      /GROUP +TYPE +PROTOCOL +STATE +COORDINATOR +LAG +SECONDS +PROGRESS\nbilling +classic +- +Empty +0 +2 +\S+ +behind\n/,
    );
    assert.deepEqual(await json("groups", "list", "--type", "consumer"), []);
    assert.deepEqual((await json("groups", "list", "--state", "empty")).length, 1);
    const [described] = await json("groups", "describe", "billing");
    assert.deepEqual([described.state, described.members, described.totalLag], ["Empty", [], 2]);
    const [{ lagSeconds, stillSeconds }] = described.offsets;
    assert.ok(lagSeconds > 0 && stillSeconds >= 0);
    assert.deepEqual(described.offsets, [
      {
        topic: "orders",
        partition: 0,
        standing: "committed",
        currentOffset: 1,
        logEndOffset: 3,
        lag: 2,
        lagSeconds,
        stillSeconds,
        memberId: null,
      },
    ]);
    const text = await says("groups", "describe", "billing");
    assert.match(text, /^billing: classic group, Empty, 0 members, lag 2, behind\n/);
    assert.match(text, /orders +0 +1 +3 +2 +[\d.]+ +[\d.]+ +-\n/);
    assert.equal(
      await says("groups", "delete-offsets", "billing", "--topic", "orders:0"),
      "offsets deleted: orders:0\n",
    );
    await commitOffset(wire.client, "billing", "orders", 2);
    assert.equal(await says("groups", "delete", "billing"), "group billing deleted\n");
    assert.match(await complains(1, "groups", "delete", "billing"), /there is no such group/);
    assert.match(await complains(1, "groups", "describe", "billing"), /there is no such group/);
    assert.match(await complains(2, "groups", "list", "--type", "other"), /classic, consumer, share, streams/);
  });
});

Deno.test("kaas admin groups reset-offsets computes each kind of target, and applies it only with --execute", async () => {
  await withAdmin(async ({ wire, says, json, complains }) => {
    await wire.createTopic("orders");
    for (const ms of [10, 20, 30]) {
      await wire.append("orders", { records: [{ value: String(ms), timestamp: 1_700_000_000_000 + ms }] });
    }
    await commitOffset(wire.client, "billing", "orders", 2);
    const where = async (...args: string[]) =>
      (await json("groups", "reset-offsets", "billing", "--topic", "orders", ...args))[0].newOffset;
    assert.equal(await where("--to-earliest"), 0);
    assert.equal(await where("--to-latest"), 3);
    assert.equal(await where("--to-current"), 2);
    assert.equal(await where("--to-offset", "1"), 1);
    assert.equal(await where("--to-offset", "100"), 3, "no further than the end");
    assert.equal(await where("--shift-by", "-1"), 1);
    assert.equal(await where("--shift-by=-100"), 0, "no further than the start");
    assert.equal(await where("--to-datetime", "2023-11-14T22:13:20.015Z"), 1);
    assert.equal(await where("--to-datetime", "2023-11-14 23:13:20.015+01:00"), 1);
    assert.equal(await where("--to-datetime", "2023-11-14"), 0);
    assert.equal(await where("--to-datetime", "2030-01-01T00:00:00Z"), 3);
    assert.equal(await where("--to-datetime", "10m ago"), 3);
    assert.equal(await where("--by-duration", "P1D"), 3);
    assert.equal((await json("groups", "describe", "billing"))[0].offsets[0].currentOffset, 2, "nothing was done yet");
    const shown = await says("groups", "reset-offsets", "billing", "--topic", "orders", "--to-earliest");
    assert.match(
      shown,
      /orders +0 +2 +0\n\nThe group would read 2 records again, and skip 0\.\nnothing was changed: add --execute/,
    );
    await says("groups", "reset-offsets", "billing", "--topic", "orders:0", "--to-earliest", "--execute");
    assert.equal((await json("groups", "describe", "billing"))[0].offsets[0].currentOffset, 0);

    const csv = await says("groups", "reset-offsets", "billing", "--all-topics", "--to-latest", "--export");
    assert.equal(csv, "orders,0,3\n");
    using file = temporaryFile("offsets.csv");
    await Deno.writeTextFile(file.path, csv);
    await says("groups", "reset-offsets", "fresh", "--from-file", file.path, "--execute");
    assert.equal((await json("groups", "describe", "fresh"))[0].totalLag, 0);
    await Deno.writeTextFile(file.path, "orders,0,three\n");
    assert.match(
      await complains(2, "groups", "reset-offsets", "fresh", "--from-file", file.path),
      /:1: expected TOPIC,PARTITION/,
    );
    const wrong = (...args: string[]) => complains(2, "groups", "reset-offsets", "billing", ...args);
    assert.match(await wrong("--topic", "orders"), /no target specified: use one of/);
    assert.match(await wrong("--topic", "orders", "--to-latest", "--to-earliest"), /are mutually exclusive/);
    assert.match(await wrong("--topic", "orders", "--all-topics", "--to-latest"), /are mutually exclusive/);
    assert.match(await wrong("--topic", "orders", "--to-datetime", "2026-02-31T12:00:00Z"), /is not accepted/);
    const unread = await complains(1, "groups", "reset-offsets", "other", "--topic", "orders", "--shift-by", "-1");
    assert.match(unread, /orders\/0 has no committed offset/);
    assert.match(await wrong("--to-latest"), /use --topic or --all-topics/);
    assert.match(await wrong("--topic", "orders", "--to-datetime", "soon"), /expected 2026-01-31T12:00:00Z/);
    assert.match(await wrong("--topic", "orders", "--by-duration", "1 moon"), /expected PT1H30M/);
    const missing = await complains(1, "groups", "reset-offsets", "billing", "--topic", "orders:7", "--to-latest");
    assert.match(missing, /topic orders has no partition 7/);
  });
});

Deno.test("kaas admin groups refuses to reset or delete a group with members", async () => {
  await withAdmin(async ({ wire, says, complains }) => {
    await wire.createTopic("orders");
    const joining = {
      groupId: "billing",
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 10_000,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: new Uint8Array(0) }],
    };
    const { memberId } = await wire.client.call(joinGroupRequest, joinGroupResponse, 5, { ...joining, memberId: "" });
    const joined = await wire.client.call(joinGroupRequest, joinGroupResponse, 5, { ...joining, memberId });
    assert.equal(joined.errorCode, 0);
    const reset = await complains(
      1,
      "groups",
      "reset-offsets",
      "billing",
      "--topic",
      "orders",
      "--to-latest",
      "--execute",
    );
    assert.match(reset, /group billing is .* with 1 member; stop them first/);
    assert.match(await complains(1, "groups", "delete", "billing"), /the group has members; stop them first/);
    assert.match(await says("groups", "describe", "billing"), /1 member, lag 0\n/);
  });
});

Deno.test("kaas admin delete-records deletes up to an offset given by flags or in Kafka's JSON file", async () => {
  await withAdmin(async ({ wire, says, json, complains }) => {
    await wire.createTopic("orders");
    await wire.append("orders", { records: Array.from({ length: 5 }, (_, i) => ({ value: String(i) })) });
    const cut = ["delete-records", "--topic", "orders:0", "--yes"];
    assert.match(await says(...cut, "--before-offset", "2"), /TOPIC +PARTITION +LOG START\norders +0 +2\n/);
    assert.match(
      await complains(1, ...cut, "--before-offset", "9"),
      /orders\/0 ends at 5, so offset 9 is not in the log/,
    );
    using file = temporaryFile("offsets.json");
    await Deno.writeTextFile(
      file.path,
      JSON.stringify({ partitions: [{ topic: "orders", partition: 0, offset: -1 }], version: 1 }),
    );
    assert.deepEqual(await json("delete-records", "--from-file", file.path, "--yes"), [
      { topic: "orders", partition: 0, logStartOffset: 5 },
    ]);
    await Deno.writeTextFile(file.path, "{}");
    assert.match(await complains(2, "delete-records", "--from-file", file.path, "--yes"), /expected \{"partitions"/);
    assert.match(
      await complains(1, "delete-records", "--topic", "orders", "--before-offset", "1"),
      /Nothing was changed/,
    );
    assert.match(await complains(2, "delete-records", "--topic", "orders"), /--before-offset N/);
    assert.match(await complains(2, ...cut, "--before-offset", "x"), /expected an offset or end/);
  });
});

Deno.test("kaas admin names an unreachable or malformed bootstrap address in its error", async () => {
  const { code, err } = await runCommand(["admin", "topics", "list", "--bootstrap", "127.0.0.1:1", "--timeout", "2"]);
  assert.equal(code, 1);
  assert.match(err, /cannot reach 127\.0\.0\.1:1: connection refused \(is the broker running\? --bootstrap HOST:PORT/);
  const wrong = await runCommand(["admin", "topics", "list", "--bootstrap", "a:b:c"]);
  assert.deepEqual([wrong.code, /--bootstrap: "a:b:c".*expected HOST:PORT/.test(wrong.err)], [2, true]);
});

Deno.test("ClusterClient retries an unreachable controller while another broker responds", () =>
  withWireBroker(async ({ port }) => {
    let refusals = 3;
    const client = new ClusterClient({
      bootstrap: [{ host: "survivor", port }],
      timeoutMs: 60_000,
      async connect({ host }) {
        if (host !== "survivor" && refusals-- > 0) throw new Deno.errors.ConnectionRefused();
        return { socket: await connectTcp({ host: "127.0.0.1", port }) };
      },
    });
    await backupStatus(client).finally(() => client.close());
    assert.equal(refusals, -1);
  }));
