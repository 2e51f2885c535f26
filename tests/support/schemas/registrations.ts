/** Registers schemas on several brokers at once, and checks that each returned ID means one schema on all. */

import assert from "node:assert/strict";
import { SCHEMA_SHARDS } from "../../../lib/cluster/membership/shard_layout.ts";
import { until } from "../processes/broker_process.ts";
import { record, type Rest, submitted } from "./rest.ts";

const TIMEOUT_MS = 240_000;

/** Returns the node ID of the registry's owner, given the text of `assignment.json`. */
export function registryOwnerIn(assignment: string): number {
  const shards: { topic: string; broker: string }[] = JSON.parse(assignment).coordinators;
  const { broker } = shards.find(({ topic }) => topic === SCHEMA_SHARDS)!;
  return Number(/\d+$/.exec(broker));
}

export class Registrations {
  /** The returned schema IDs, by Avro record name. */
  readonly ids = new Map<string, number>();
  #rounds = 0;

  /** In each round, each broker registers a schema of its own, and a schema that the others register too. */
  async add(brokers: readonly Rest[], rounds: number): Promise<void> {
    const first = this.#rounds;
    this.#rounds += rounds;
    await Promise.all(brokers.map(async (broker, at) => {
      for (let round = first; round < first + rounds; round++) {
        for (const name of [`Own${at}_${round}`, `Common${round}`]) {
          const { id } = await patiently(broker, `POST /subjects/${name}-${at}/versions`, submitted(record(name)));
          assert.equal(this.ids.get(name) ?? id, id, name);
          this.ids.set(name, id);
          assert.deepEqual(await patiently(brokers.at(at - 1)!, `GET /schemas/ids/${id}/schema`), record(name));
        }
      }
    }));
  }

  async verify(brokers: readonly Rest[]): Promise<void> {
    await Promise.all(brokers.map(async (broker) => {
      for (const [name, id] of this.ids) {
        assert.deepEqual(await patiently(broker, `GET /schemas/ids/${id}/schema`), record(name));
      }
    }));
  }
}

/** Retries only after a server error or a lost connection, as Confluent's serializers do. */
async function patiently(broker: Rest, line: string, input?: object) {
  let reply!: Awaited<ReturnType<Rest["call"]>>;
  const attempt = () => broker.call(line, input).catch((error) => ({ status: 503, json: error }));
  await until(async () => (reply = await attempt()).status < 500, line, TIMEOUT_MS);
  assert.equal(reply.status, 200, reply.json.message);
  return reply.json;
}
