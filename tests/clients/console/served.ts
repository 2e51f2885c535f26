/** Brokers with a console, and ways to use them without a browser. */

import type { Search, SearchStep } from "../../../lib/admin/console/api.ts";
import { systemRandom } from "../../../lib/base/clock.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { type NewRecord, RecordWriter } from "../../../lib/network/client/record_writer.ts";
import { adminText } from "../../support/processes/admin.ts";
import { type BrokerOptions, startBroker, until } from "../../support/processes/broker_process.ts";

export type Served = Awaited<ReturnType<typeof startServed>>;

/** Starts a broker. `url` is the console's address in its start line, or empty. */
export async function startServed(options: BrokerOptions = {}) {
  const broker = await startBroker(options);
  const startLine = () => /^.*"kaas broker started".*\n/m.exec(broker.logs())?.[0];
  await until(() => startLine() !== undefined, "the start line");
  const url: string = JSON.parse(startLine()!).console ?? "";
  const post = (name: string, input: unknown = {}, headers: Record<string, string> = {}) =>
    fetch(`${url}/api/${name}`, {
      method: "POST",
      headers: { "content-type": "application/json", ...headers },
      body: JSON.stringify(input),
    });
  const client = () => new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: broker.port }], timeoutMs: 60_000 });
  return {
    ...broker,
    url,
    registryUrl: String(JSON.parse(startLine()!).registry ?? ""),
    post,
    client,
    admin: (line: string) => adminText(`${line} --bootstrap ${broker.bootstrap} --timeout 120`),
    async call(...request: Parameters<typeof post>) {
      const response = await post(...request);
      return { status: response.status, body: await response.json() };
    },
    /** Takes steps until it has a page of matches, as the page does. */
    async search(search: Partial<Search>, headers = {}): Promise<SearchStep & { error?: string }> {
      const messages = [];
      for (let { rest } = search;;) {
        const input = searchOf({ ...search, rest, limit: 50 - messages.length });
        const step = await (await post("search", input, headers)).json();
        if (step.error) return step;
        messages.push(...step.messages);
        rest = step.rest;
        if (messages.length === 50 || step.rest.length === 0) return { ...step, messages };
      }
    },
    async write(topic: string, records: NewRecord[]) {
      const own = client();
      await new RecordWriter(own.leaders(), systemRandom, topic).write(records).finally(() => own.close());
    },
    [Symbol.asyncDispose]: broker.stop,
  };
}

export function searchOf(given: Partial<Search>): Search {
  return {
    topic: "orders",
    partition: null,
    from: "oldest",
    at: 0,
    filterIn: "anywhere",
    filter: "",
    limit: 50,
    ...given,
  };
}

/** Returns the orders with these numbers. */
export function orders(first: number, count: number): NewRecord[] {
  return Array.from({ length: count }, (_, at) => first + at).map((id) => ({
    key: `order-${id}`,
    value: JSON.stringify({
      id,
      total: id * 37 % 200 + 0.5,
      customer: { city: ["Gouda", "Edam", "Leiden"][id % 3] },
      items: [{ sku: `cheese-${id % 7}`, count: id % 4 + 1 }],
    }),
    headers: [{ key: "source", value: id % 2 === 0 ? "web" : "shop" }],
  }));
}
