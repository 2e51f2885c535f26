/** Exactly-once transfers between accounts, with real clients. */

import assert from "node:assert/strict";
import kafkajs from "kafkajs";
import { installedFolder } from "../clients/toolchain.ts";
import { type BrokerProcess, until } from "../processes/broker_process.ts";

export const ACCOUNTS = 6;

/** Clients of the bank. Each record of `orders` becomes a debit and a credit in `accounts`, in one transaction. */
export function bank(brokers: readonly BrokerProcess[], cleanup: AsyncDisposableStack, retries = 100) {
  const kafka = new kafkajs.Kafka({
    brokers: brokers.map(({ bootstrap }) => bootstrap),
    connectionTimeout: 30_000,
    retry: { retries, initialRetryTime: 20, maxRetryTime: 500 },
    logLevel: kafkajs.logLevel.NOTHING,
  });
  const connect = async <T extends { connect(): Promise<void>; disconnect(): Promise<void> }>(client: T) => {
    await client.connect();
    return cleanup.adopt(client, () => client.disconnect());
  };
  /** Processes one partition of `orders` from the group's committed offset. Resolves to the start and end offsets. */
  async function teller(partition: number, goesOn: (done: number) => boolean) {
    const producer = await connect(kafka.producer({ transactionalId: `teller-${partition}`, maxInFlightRequests: 1 }));
    // Starting the first transaction ends any transaction that the previous producer left open.
    let transaction = await producer.transaction();
    const [{ partitions }] = await (await connect(kafka.admin())).fetchOffsets({
      groupId: "tellers",
      topics: ["orders"],
    });
    const first = Math.max(0, Number(partitions.find((one) => one.partition === partition)!.offset));
    let order = first;
    for (let attempt = 1; goesOn(order - first); attempt++, transaction = await producer.transaction()) {
      const aborts = attempt % 4 === 0;
      for (const [account, amount] of [[order, -order - 1], [order + 1, order + 1]].slice(aborts ? 1 : 0)) {
        const message = { partition: account % ACCOUNTS, key: `${partition}/${order}`, value: String(amount) };
        await transaction.send({ topic: "accounts", messages: [message] });
      }
      const topics = [{ topic: "orders", partitions: [{ partition, offset: String(order + 1) }] }];
      await transaction.sendOffsets({ consumerGroupId: "tellers", topics });
      await (aborts ? transaction.abort() : transaction.commit().then(() => order++));
    }
    return { first, end: order };
  }
  /** Returns the `count` committed bookings, which must balance. KafkaJS would show records of interleaved aborts. */
  async function bookings(count: number, topic = "accounts") {
    const all = new Map<string, { order: string; amount: number }>();
    const args = ["-b", brokers[0].bootstrap, "-Ceq", "-t", topic, "-f", "%p@%o %k %s\n"];
    await until(async () => {
      const { stdout } = await new Deno.Command(`${installedFolder("kcat")}/kcat`, { args }).output();
      for (const [, place, order, amount] of new TextDecoder().decode(stdout).matchAll(/(.+) (.+) (.+)/g)) {
        all.set(place, { order, amount: Number(amount) });
      }
      return all.size >= count;
    }, `${count} bookings`);
    assert.deepEqual([all.size, all.values().reduce((sum, { amount }) => sum + amount, 0)], [count, 0]);
    return all;
  }
  return { teller, bookings };
}
