/** A broker process with secured listeners beside its open one, and the user alice. */

import assert from "node:assert/strict";
import { RawClient } from "../clients/raw_client.ts";
import { clientCommand, type Part } from "../clients/toolchain.ts";
import {
  brokerIsKaas,
  type BrokerOptions,
  type BrokerProcess,
  brokersAreOwned,
  startBroker,
  until,
} from "../processes/broker_process.ts";
import { run } from "../processes/command_line.ts";
import { freePort } from "../processes/ports.ts";
import { hasOpenssl, Pki } from "./pki.ts";

/** Every password and key of a test contains this, so that a leak can be found. */
export const PASSWORD = "hunter2-s3cret";

/** Fails if a text contains a password, a JWT or a private key, also in base64 or as bytes. */
export function assertNoSecret(text: string, ...more: string[]): void {
  const encoded = [0, 1, 2].map((skip) => btoa(PASSWORD.slice(skip, skip + 9)));
  const bytes = new TextEncoder().encode(PASSWORD).join();
  for (const secret of [PASSWORD, ...encoded, bytes, "eyJhbGci", "PRIVATE KEY", ...more]) {
    assert.equal(text.split("\n").find((line) => line.includes(secret)), undefined);
  }
}

export class SecuredBroker implements AsyncDisposable {
  /** Strings that must not appear in the broker's output, besides {@link PASSWORD}. */
  readonly secrets: string[] = [];

  private constructor(readonly pki: Pki, readonly process: BrokerProcess, readonly ports: Record<string, number>) {}

  /** `listeners` are `PROTOCOL` or `NAME:PROTOCOL`. */
  static async start(
    pki: Pki,
    listeners: readonly string[],
    settings: Record<string, string> = {},
    options: BrokerOptions = {},
  ) {
    const ports = Object.fromEntries(listeners.map((listener) => [listener.split(":")[0], freePort(options.workers)]));
    const flags = Object.entries(ports).flatMap(([name, port]) => ["--listen", `${name}=127.0.0.1:${port}`]);
    const process = await startBroker({
      ...options,
      flags: [...flags, "--log-level", "debug"],
      settings: {
        "listener.security.protocol.map": ["PLAINTEXT:PLAINTEXT", ...listeners.filter((one) => one.includes(":"))]
          .join(),
        "ssl.keystore.location": pki.path("broker.pem"),
        "ssl.truststore.location": pki.path("ca.crt"),
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        "connection.failed.authentication.delay.ms": "1",
        "max.failed.authentication.rate": "10000",
        "audit.log.level": "all",
        "log.dir.ballast.bytes": "65536",
        ...settings,
      },
    });
    const broker = new SecuredBroker(pki, process, { ...ports, PLAINTEXT: process.port });
    if (options.dataFolder === undefined) await broker.createUser("alice");
    return broker;
  }

  address(listener: string): string {
    return `127.0.0.1:${this.ports[listener]}`;
  }

  /** Runs `kaas admin`. Arguments are separated by spaces. */
  async admin(command: string, listener = "PLAINTEXT", environment: Record<string, string> = {}) {
    const ran = await run(["admin", ...command.split(" "), "--bootstrap", this.address(listener)], { environment });
    assertNoSecret(ran.out + ran.err);
    return ran;
  }

  async createUser(name: string, password = PASSWORD): Promise<void> {
    const { err } = await this.admin(`users create ${name} --password-file ${this.pki.write("password", password)}`);
    assert.equal(err, "");
  }

  connect(listener: string): Promise<RawClient> {
    return RawClient.connect(this.ports[listener]);
  }

  /** Connects with TLS, and with the certificate of `name` if given. */
  connectTls(listener: string, name?: string, ca = "ca"): Promise<RawClient> {
    const own = name && { cert: this.pki.read(`${name}.crt`), key: this.pki.read(`${name}.key`) };
    return RawClient.connectTls({ port: this.ports[listener], caCerts: [this.pki.read(`${ca}.crt`)], ...own });
  }

  /** Waits for a line of the log. */
  logged(line: RegExp): Promise<void> {
    return until(() => line.test(this.process.logs()), `${line} in ${this.process.logs().slice(-1500)}`);
  }

  /** Stops the broker, and searches all that it has written for secrets and for crashes. */
  async [Symbol.asyncDispose](): Promise<void> {
    const stored = await Deno.readTextFile(`${this.process.dataFolder}/__cluster/secret.json`).catch(() => "{}");
    await this.process.stop();
    const keyLine = this.pki.read("broker.key").split("\n")[2];
    assertNoSecret(this.process.logs(), keyLine, JSON.parse(stored).secret ?? PASSWORD, ...this.secrets);
    assertNoSecret(this.process.logs(), "unexpected failure", "handler failed", "a connection failed");
  }
}

/** Defines a test that has its own certificates. */
export function securityTest(
  name: string,
  test: (pki: Pki, t: Deno.TestContext) => void | Promise<void>,
  ...parts: Part[]
): void {
  const ignore = !hasOpenssl() || !brokersAreOwned || !brokerIsKaas ||
    parts.some((part) => clientCommand(part) === null);
  Deno.test({ name, ignore }, async (t) => {
    using pki = new Pki();
    await test(pki, t);
  });
}
