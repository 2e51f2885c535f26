/** The console's server without a browser: where it listens, whom it refuses, and what a search finds. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import type { Message, OffsetRange, Search } from "../../../lib/admin/console/api.ts";
import { operations } from "../../../lib/admin/console/server/thread.ts";
import { produceLine } from "../../../lib/admin/console/web/kcat.ts";
import { until } from "../../support/processes/broker_process.ts";
import { orders, searchOf, type Served, startServed } from "./served.ts";

/** Sends the headers as they are, which `fetch` would not. */
async function statusOf({ url }: Served, request: string, ...headers: string[]): Promise<number> {
  const socket = await Deno.connect({ hostname: "127.0.0.1", port: Number(new URL(url).port) });
  const body = request.startsWith("POST") ? "{}" : "";
  const lines = [`${request} HTTP/1.1`, ...headers, `Content-Length: ${body.length}`, "Connection: close", "", body];
  await socket.write(new TextEncoder().encode(lines.join("\r\n")));
  return Number((await new Response(socket.readable).text()).split(" ")[1]);
}

async function allPages(broker: Served, search: Partial<Search>): Promise<Message[]> {
  const found: Message[] = [];
  let rest: OffsetRange[] | undefined;
  while (rest?.length !== 0) {
    const page = await broker.search({ ...search, rest });
    assert.equal(page.error, undefined);
    assert.ok(page.messages.length <= 50);
    found.push(...page.messages);
    rest = page.rest;
  }
  return found;
}

async function refusals(broker: Served) {
  const call = "POST /api/topics";
  const host = "Host: localhost:1";
  const json = "Content-Type: application/json";
  const cases: [number, string, ...string[]][] = [
    [200, call, host, json, "Origin: http://localhost:1"],
    [200, call, "Host: Console.example", json],
    [200, "GET /", "Host: [::1]", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"],
    [403, call, "Host: rebound.example", json, "Sec-Fetch-Site: same-origin"],
    [403, "GET /", "Host: 127.0.0.1.rebound.example"],
    [403, call, host, json, "Origin: http://localhost:2"],
    [403, call, host, json, "Origin: null"],
    [403, call, host, json, "Sec-Fetch-Site: same-site"],
    [403, call, host, "Content-Type: text/plain"],
    [403, "OPTIONS /api/topics", host],
    [403, "GET /", host, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: iframe"],
    [404, "GET /api/topics", host],
    [404, "GET /..%2f..%2fdeno.json", host],
    [404, "POST /api/constructor", host, json],
    [400, "POST /api/topic", host, json],
  ];
  for (const [status, ...request] of cases) assert.equal(await statusOf(broker, ...request), status, request.join());
  const page = await fetch(broker.url);
  await page.body!.cancel();
  assert.match(page.headers.get("content-security-policy")!, /^default-src 'none'; script-src 'self';/);
}

async function searches(broker: Served) {
  const startMs = Date.now() - 10_000;
  await broker.write(
    "orders",
    orders(0, 700).map((one, id) => ({ ...one, timestamp: startMs + id, partition: id < 400 ? 0 : id % 3 })),
  );
  const ids = async (search: Partial<Search>) => (await allPages(broker, search)).map((one) => one.timestamp - startMs);
  const all = [...Array(700).keys()];
  assert.deepEqual(await ids({ from: "oldest" }), all);
  assert.deepEqual(await ids({ from: "newest" }), all.toReversed());
  assert.deepEqual(await ids({ from: "time", at: startMs + 690 }), all.slice(690));
  assert.deepEqual(await ids({ from: "offset", at: 98, partition: 1 }), [694, 697]);
  const filters: [Search["filterIn"], string, (id: number) => boolean][] = [
    ["anywhere", "GOUDA", (id) => id % 3 === 0],
    ["key", "gouda", () => false],
    ["value", "order-", () => false],
    ["header", "source=web", (id) => id % 2 === 0],
    ["expression", 'key == "order-7" || value.id >= 698', (id) => id === 7 || id >= 698],
    ["expression", 'value.items[0].sku contains "-3" && !(headers["source"] != "web")', (id) => id % 14 === 10],
    ["expression", "value.missing.deep == null && offset > -1 && offset < 2 && partition == 0", (id) => id < 2],
    ["expression", "value.constructor || value.__proto__ || key.bytes || value.missing < 1", () => false],
  ];
  for (const [filterIn, filter, isMatch] of filters) {
    assert.deepEqual(
      (await ids({ from: "newest", filterIn, filter })).sort((a, b) => a - b),
      all.filter(isMatch),
      filter,
    );
  }
  for (const filter of ["Deno.pid", "key.at(0)", "key ==", "offset + 1"]) {
    assert.match((await broker.search({ filterIn: "expression", filter })).error!, /^invalid expression/);
  }
}

async function hostileRecords(broker: Served) {
  const topic = "hostile";
  const large = "🧀".repeat(100_000);
  await broker.admin(`topics create ${topic} --partitions 1`);
  await broker.write(topic, [
    { headers: [...Array(20_000).fill({ key: "", value: null }), { key: "last", value: null }] },
    { value: `{"id":${"[".repeat(100_000)}${"]".repeat(100_000)}}` },
    ...["9007199254740992", "9007199254740993"].map((id) => ({ value: `{"id":${id}}` })),
    { key: "a".repeat(251), value: large },
  ]);
  const search = (filter: string) => broker.search({ topic, filterIn: "expression", filter });
  const open = async (offset: number) => (await broker.call("message", { topic, partition: 0, offset })).body;
  assert.deepEqual((await search("value.id == 9007199254740993")).messages.map(({ offset }) => offset), [3]);
  assert.match((await search("value contains key")).error!, /may have at most 250 characters/);
  const { messages, problem } = await search('headers contains "last"');
  assert.deepEqual([messages, problem], [[], "it has more than 10000 headers"]);
  assert.match((await open(0)).error, /too large/);
  assert.ok((await open(4)).value.text === large);
}

Deno.test("The console's server", async (t) => {
  await using broker = await startServed({
    flags: ["--console-host", "console.example", "--console-mode", "read-only"],
  });
  await broker.admin("topics create orders --partitions 3");
  await t.step("refuses other sites and unknown host names", () => refusals(broker));
  await t.step("pages through a search without gaps or repetitions", () => searches(broker));
  await t.step("limits work on huge records, and filters on 64-bit numbers exactly", () => hostileRecords(broker));
  await t.step("reports only the first invalid item of a list", async () => {
    const { error } = await broker.search({ rest: Array(5000).fill({}) });
    assert.equal(error, "this value of partition is not possible");
  });
  await t.step("searches many partitions in steps", async () => {
    await broker.admin("topics create wide --partitions 101");
    await broker.write("wide", [0, 100].map((partition) => ({ partition })));
    assert.equal((await broker.search({ topic: "wide" })).messages.length, 2);
  });
  await t.step("follows a topic with its newest messages, and says which offsets it has left out", async () => {
    const step = async (after) =>
      (await broker.call("search", searchOf({ from: "live", topic: "wide", limit: 200, after }))).body;
    const first = await step(undefined);
    assert.deepEqual([first.messages, first.rest], [[], []]);
    await broker.write("wide", orders(0, 60).map((one) => ({ ...one, partition: 0 })));
    const second = await step(first.scope);
    assert.deepEqual([second.messages.length, second.rest], [60, []]);
    await broker.write("wide", orders(0, 300).map((one) => ({ ...one, partition: 0 })));
    const third = await step(second.scope);
    assert.deepEqual([third.messages[0].offset, third.messages.length], [360, 200]);
    assert.deepEqual(third.rest, [{ partition: 0, start: 61, end: 161 }]);
  });
  await t.step("finds the newest matches first, also if another partition has many older ones", async () => {
    await broker.admin("topics create aged --partitions 2");
    const at = (partition, value, count, ageMs) =>
      Array.from({ length: count }, (_, n) => ({ partition, value, timestamp: Date.now() - ageMs + n }));
    await broker.write("aged", [
      ...at(0, "hit old", 200, 1e7),
      ...at(1, "hit new", 10, 1e5),
      ...at(1, "miss", 3000, 5e4),
    ]);
    const { messages } = await broker.search({ topic: "aged", from: "newest", filter: "hit" });
    assert.deepEqual(messages.map(({ value }) => value.text), [
      ...Array(10).fill("hit new"),
      ...Array(40).fill("hit old"),
    ]);
  });
  await t.step("changes nothing when it is read-only", async () => {
    for (const [name] of [...operations].filter(([, operation]) => "plan" in operation)) {
      assert.deepEqual(await broker.call(name), { status: 403, body: { error: "this console is read-only" } }, name);
    }
  });
  await t.step("suggests a kcat command that writes the same value in sh, zsh and fish, or none", async () => {
    const text = `a\\'; echo RAN # "$(id)" \`id\` %s ü`;
    await broker.write("orders", [
      { key: "a key", value: text, partition: 0 },
      { key: text, value: "echo", partition: 0 },
    ]);
    const [line, ofKey] = (await broker.search({ filter: "echo" })).messages.map((one) =>
      produceLine([], "orders", one)
    );
    assert.equal(ofKey, null);
    for (const shell of ["sh", "zsh", "fish"]) {
      const script = line!.replace("kcat", `sh -c 'cat; printf %s "$5"' kcat`);
      assert.equal(`${execFileSync(shell, ["-c", script])}`, `${text}a key`, shell);
    }
  });
  await t.step("never keeps a broker from starting", async () => {
    await using moved = await startServed();
    assert.match(moved.url, /^http:\/\/127\.0\.0\.1:\d+$/);
    assert.notEqual(moved.url, broker.url);
    await using blocked = await startServed({ flags: ["--console-listen", new URL(broker.url).host] });
    assert.match(blocked.logs(), /"warn","message":"the console is off"/);
    await using off = await startServed({ flags: ["--console-listen", "none"] });
    assert.deepEqual([blocked.url, off.url], ["", ""]);
  });
  await t.step("does not keep a broker from stopping while requests are open", async () => {
    using stalled = await Deno.connect({ hostname: "127.0.0.1", port: Number(new URL(broker.url).port) });
    await stalled.write(new TextEncoder().encode("POST /api/topics HTTP/1.1\r\n"));
    assert.equal(await broker.terminate(), 0);
    assert.doesNotMatch(broker.logs(), /"error"/);
  });
});

Deno.test("The console does not start its thread while descriptors are short", async () => {
  await using broker = await startServed();
  const limit = (count: number) => execFileSync("prlimit", [`--pid=${broker.pid()}`, `--nofile=${count}:`]);
  // This loads the gateway, but needs no thread.
  await broker.call("logout");
  limit(30);
  assert.equal((await broker.call("topics")).status, 503);
  limit(1024);
  await until(async () => (await broker.call("topics")).status === 200, "the console");
});

Deno.test("The console's retention of a topic has the segment size in effect", async () => {
  await using broker = await startServed();
  await broker.admin("topics create usual --config segment.bytes=5000000");
  await broker.admin("topics create tiny --config segment.bytes=5000000 --config internal.segment.bytes=2000");
  const segmentBytesOf = async (topic: string) => (await broker.call("topic", { topic })).body.retention.segmentBytes;
  assert.deepEqual([await segmentBytesOf("usual"), await segmentBytesOf("tiny")], [5_000_000, 2000]);
});
