/** Helpers for the metrics tests: scraping `/metrics`, and committing offsets. */

import assert from "node:assert/strict";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { RawClient } from "../clients/raw_client.ts";
import { commitOf } from "../groups/group_requests.ts";
import { until } from "../processes/broker_process.ts";

export const withHealth = { healthAddress: { hostname: "127.0.0.1", port: 0 } };

export async function scrapeText(port: number | null, headers: Record<string, string> = {}): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/metrics`, { headers });
  const text = await response.text();
  assert.equal(response.status, 200, text);
  return text;
}

/** Returns the values by `name{labels}`. */
export async function scrape(port: number | null): Promise<Record<string, number>> {
  const series = [...(await scrapeText(port)).matchAll(/^(\w.*) (\S+)$/gm)];
  const values = Object.fromEntries(series.map(([, name, value]) => [name, Number(value)]));
  assert.equal(Object.keys(values).length, series.length, "a series is repeated");
  return values;
}

/** Waits until these series have these values. Undefined stands for a series that is absent. */
export async function scrapes(port: number | null, expected: Record<string, number | undefined>) {
  let all: Record<string, number> = {};
  const names = Object.keys(expected);
  await until(async () => {
    all = await scrape(port);
    return names.every((name) => all[name] === expected[name]);
  }, "metrics").finally(() => assert.deepEqual(Object.fromEntries(names.map((name) => [name, all[name]])), expected));
  return all;
}

/** Commits offsets, by partition, at whichever of these brokers is the coordinator. */
export async function commit(
  brokers: readonly { port: number }[],
  group: string,
  topic: string,
  offsets: readonly number[],
) {
  const request = commitOf(group, topic, { ...offsets.map((offset) => ({ offset })) });
  let attempts = 0;
  await until(async () => {
    using client = await RawClient.connect(brokers[attempts++ % brokers.length].port);
    const { topics } = await client.call(offsetCommitRequest, offsetCommitResponse, 8, request);
    return topics[0].partitions.every(({ errorCode }) => errorCode === 0);
  }, "a commit");
}
