/** The clusters of one process, by the names that their calls give them. */

import { KeyedMutex } from "../base/async/mutex.ts";
import { errorText } from "../base/observability/logger.ts";
import { type Method, type Params, parseCall } from "./calls.ts";
import { type Addresses, TestCluster, type TestClusterOptions } from "./test_cluster.ts";

/** These let the next call begin, which may be the one that they wait for. */
const WAITS: readonly Method[] = ["records", "waitForAssignment", "waitForHold", "waitUntilIdle"];

export type Answer = { readonly id: unknown } & ({ readonly result: unknown } | { readonly error: string });

export class TestClusters implements AsyncDisposable {
  readonly #clusters = new Map<string, TestCluster>();
  readonly #turns = new KeyedMutex();

  constructor(private readonly options: TestClusterOptions) {}

  /** Carries out a line of JSON. The calls of a cluster, even wrong ones, begin in the order in which they come. */
  async answer(line: string): Promise<Answer> {
    const json = parsedOrError(line);
    const { id = null, cluster } = Object(json);
    const name = `${cluster ?? ""}`;
    const { answer } = await this.#turns.run(name, async () => {
      const answer = this.#call(name, json).then(
        (result) => ({ id, result: result ?? null }),
        (error) => ({ id, error: errorText(error, { forPeople: true }) }),
      );
      if (!WAITS.includes(Object(json).method)) await answer;
      return { answer };
    });
    return await answer;
  }

  /** Logs a failure that belongs to no call, and so to no known cluster. */
  report(error: unknown): void {
    for (const { logger } of this.#clusters.values()) logger.error("unexpected failure; please report it", { error });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(Array.from(this.#clusters.values(), (cluster) => cluster.stop()));
  }

  async #call(name: string, json: unknown): Promise<unknown> {
    if (json instanceof Error) throw json;
    const { method, params } = parseCall(json);
    if (method === "start") return await this.#start(name, params);
    if (method === "stop") return await this.#stop(name);
    const cluster = this.#clusters.get(name);
    if (cluster === undefined) throw new Error("the first call must be start");
    return await new Promise((resolve, reject) => {
      const stop = () => reject(cluster.stopped.reason);
      cluster.stopped.addEventListener("abort", stop);
      Promise.try(() => cluster[method](params as never) as unknown).then(resolve, reject)
        .finally(() => cluster.stopped.removeEventListener("abort", stop));
    });
  }

  async #start(name: string, params: Params<"start">): Promise<Addresses> {
    if (this.#clusters.has(name)) throw new Error("the brokers have been started already");
    const cluster = new TestCluster(params, this.options);
    this.#clusters.set(name, cluster);
    return await cluster.start().catch(async (error) => {
      await this.#stop(name);
      throw error;
    });
  }

  async #stop(name: string): Promise<void> {
    await this.#clusters.get(name)?.stop().finally(() => this.#clusters.delete(name));
  }
}

function parsedOrError(line: string): unknown {
  try {
    const json = JSON.parse(line);
    return json?.method === "produce" ? JSON.parse(line, withDigits) : json;
  } catch (error) {
    return error;
  }
}

/** Keeps the digits of a number in a record, such as a 64-bit ID. */
function withDigits(_name: string, value: unknown, context?: { readonly source?: string }): unknown {
  const isChanged = typeof value === "number" && `${value}` !== context?.source;
  return isChanged ? Reflect.get(JSON, "rawJSON")(context!.source) : value;
}
