/** What the maker of a release's data folder and its test share. */

import assert from "node:assert/strict";
import kafkajs from "kafkajs";
import { startBroker } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";

export const FIXTURES = "tests/golden/releases";
export const BACKUP_FIXTURES = "tests/golden/backups";
export const PASSWORD = "gouda";

/** Nothing may expire, however old the folder is. */
const settings = {
  "log.retention.ms": "-1",
  "offsets.retention.minutes": "36500d",
  "delete.topic.retention.ms": "36500d",
  "authorizer.class.name": "StandardAuthorizer",
  "super.users": "User:ANONYMOUS",
  "sasl.enabled.mechanisms": "SCRAM-SHA-512",
  "broker.session.timeout.ms": "6s",
};

export async function serveFixture(
  dataFolder: string,
  moreSettings: Readonly<Record<string, string>> = {},
  command?: string[],
) {
  const secured = `127.0.0.1:${freePort()}`;
  const broker = await startBroker({
    dataFolder,
    command,
    settings: { ...settings, ...moreSettings },
    flags: ["--node-id", "0", "--listen", `SASL_PLAINTEXT=${secured}`],
  });
  const kafka = new kafkajs.Kafka({
    brokers: [broker.bootstrap],
    connectionTimeout: 30_000,
    retry: { retries: 100, maxRetryTime: 500 },
    logLevel: kafkajs.logLevel.NOTHING,
  });
  return {
    broker,
    secured,
    /** Runs a command, which must succeed, and returns its output. */
    async says(line: string): Promise<string> {
      const environment = { KAAS_BOOTSTRAP: broker.bootstrap, KAAS_CLIENT_PASSWORD: PASSWORD };
      const { code, out, err } = await run(`${line} --timeout 60`.split(" "), {
        environment,
        nextStopSignal: () => new Promise(() => {}),
      });
      assert.equal(code, 0, `${line}: ${err}`);
      return out;
    },
    /** Writes a record to `payments` in a transaction. */
    async pay(value: string, end: "commit" | "abort", whileOpen?: () => Promise<unknown>): Promise<void> {
      const producer = kafka.producer({ transactionalId: "payer" });
      await producer.connect();
      const transaction = await producer.transaction();
      await transaction.send({ topic: "payments", messages: [{ value }] });
      await whileOpen?.();
      await transaction[end]().finally(() => producer.disconnect());
    },
    [Symbol.asyncDispose]: broker.stop,
  };
}

/** Whether the fixture of this file name has an erased record, in the topic `secrets`. */
export function hasErasures(name: string): boolean {
  return name.localeCompare("0.9", "en", { numeric: true }) > 0;
}
