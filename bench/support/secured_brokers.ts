/** Brokers with SCRAM listeners beside their open one, and the user alice. */

import assert from "node:assert/strict";
import { scramLogIn } from "../../lib/security/sasl/client.ts";
import { type SaltedPassword, saltPassword } from "../../lib/security/sasl/scram.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { run } from "../../tests/support/processes/command_line.ts";
import { Pki } from "../../tests/support/security/pki.ts";
import { handshake, step } from "../../tests/support/security/sasl_steps.ts";
import { PASSWORD } from "../../tests/support/security/secured_broker.ts";
import { Brokers, freePort, kaasCommand, type MeasuredBroker } from "./brokers.ts";
import { pause } from "./tools.ts";

/** By port. Hashed once, since real clients do that on their own machines. */
const salted = new Map<number, Promise<SaltedPassword>>();

/** Logs in as alice, over TLS if there is the path of an authority. */
export async function connectAsAlice(port: number, ca?: string): Promise<RawClient> {
  const tcp = await RawClient.connect(port);
  const client = ca ? await tcp.startTls([Deno.readTextFileSync(ca)]) : tcp;
  await handshake(client, "SCRAM-SHA-512");
  const hash = (salt: Uint8Array) => {
    if (!salted.has(port)) salted.set(port, saltPassword("SCRAM-SHA-512", PASSWORD, salt));
    return salted.get(port)!;
  };
  await scramLogIn("SCRAM-SHA-512", "alice", async (message) => (await step(client, message)).text, hash);
  return client;
}

export type Contestant = MeasuredBroker & {
  readonly ports: { readonly SASL_SSL: number; readonly SASL_PLAINTEXT: number };
};

/** Starts Apache Kafka if the name is `kafka`, and else kaas. */
export async function startSecured(brokers: Brokers, pki: Pki, name: string, isDurable = false): Promise<Contestant> {
  const ports = { SASL_SSL: freePort(), SASL_PLAINTEXT: freePort() };
  const own = Object.entries(ports).map(([listener, port]) => `${listener}://127.0.0.1:${port}`);
  const settings = [
    ...["ssl.keystore.type=PEM", `ssl.keystore.location=${pki.path("broker.pem")}`, "socket.listen.backlog.size=4096"],
    ...["sasl.enabled.mechanisms=SCRAM-SHA-512", `log.flush.interval.messages=${isDurable ? 1 : 2n ** 63n - 1n}`],
    ...Object.keys(ports).map((listener) =>
      `listener.name.${listener.toLowerCase()}.scram-sha-512.sasl.jaas.config=` +
      "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    ),
  ];
  const port = freePort();
  const served = `PLAINTEXT://127.0.0.1:${port},${own}`;
  const listeners = [`listeners=${served},CONTROLLER://127.0.0.1:${port + 10_000}`, `advertised.listeners=${served}`];
  const map = `listener.security.protocol.map=CONTROLLER:PLAINTEXT,${served.replace(/(\w+):[^,]+/g, "$1:$1")}`;
  const broker = name !== "kafka"
    ? await brokers.kaas(
      name,
      [...kaasCommand(), ...own.flatMap((one) => ["--listen", one.replace("://", "=")])],
      settings,
    )
    : await brokers.kafka(name, "default", [...settings, ...listeners, map], port);
  const password = ["--password-file", pki.write("password", PASSWORD)];
  assert.equal(
    (await run(["admin", "users", "create", "alice", ...password, "--bootstrap", `127.0.0.1:${broker.port}`])).err,
    "",
  );
  await pause(500);
  return { ...broker, ports };
}
