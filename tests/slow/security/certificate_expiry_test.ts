/** How processes announce the end of the certificates that they use. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { Clock } from "../../../lib/base/clock.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { scrape, scrapes, withHealth } from "../../support/metrics/scrape.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { startController } from "../../support/processes/controller_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { CA_EXTENSIONS, type Pki } from "../../support/security/pki.ts";
import { SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

const DAY_MS = 86_400_000;
const expiring = (source: string, use: string) => `kaas_certificates_expiring{source="${source}",use="${use}"}`;
const SERVED = expiring("listener SSL", "served");
const TRUSTED = expiring("listener SSL", "trusted");

async function healthOf(broker: { port: number }): Promise<{ verdict: string; text: string }> {
  const { verdict, reasons } = JSON.parse((await tryAdmin("health --json", broker)).out);
  const own = reasons.filter(({ check }: { check: string }) => check === "expiry" || check === "certificates");
  // A busy machine can add other reasons.
  return { verdict: own[0]?.verdict ?? verdict, text: own.map(({ text }: { text: string }) => text).join("\n") };
}

/** Issues a certificate that has expired, and returns its path. */
function issueExpired(pki: Pki, name: string): string {
  pki.issue(name, { signing: "-days 0" });
  return pki.path(`${name}.crt`);
}

securityTest(
  "A certificate is named 30 days or a third of its life before its end, until it is renewed",
  async (pki) => {
    pki.issue("ca", { issuer: "ca", extensions: CA_EXTENSIONS, signing: "-days 3000" });
    pki.issue("clients", { issuer: "clients", extensions: CA_EXTENSIONS, signing: "-days 30" });
    pki.issue("middle", { extensions: CA_EXTENSIONS, signing: "-days 200" });
    pki.issue("broker", { issuer: "middle", signing: "-days 365" });
    let days = 0;
    const clock: Clock = Object.create(steadyClock, { wallMs: { value: () => Date.now() + days * DAY_MS } });
    await using wire = await WireBroker.start(
      {
        "listeners": ["PLAINTEXT://127.0.0.1:0", "SSL://127.0.0.1:0"],
        "ssl.keystore.location": pki.path("broker.pem"),
        "ssl.truststore.location": pki.write("trusted", pki.read("ca.crt") + pki.read("clients.crt")),
        "ssl.client.auth": "requested",
      },
      { clock, ...withHealth },
    );
    const { healthPort, health, metricExport } = wire.broker;
    const endS = Date.parse(new X509Certificate(pki.read("middle.crt")).validTo) / 1000;
    // The port needs a login for metrics, since a listener asks for certificates.
    const valuesOf = (name: string) => [...metricExport.metrics()].find((one) => one.name === name)?.values;
    assert.equal(valuesOf("kaas_certificate_expiry_timestamp_seconds")?.[0], endS);
    const stages = [
      [19, [0, 0], null, /^$/],
      [21, [0, 1], "healthy", /CN=clients, which listener SSL trusts, expires at/],
      [169, [0, 1], "healthy", /CN=clients, which listener SSL trusts, expired at/],
      [171, [1, 1], "healthy", /CN=middle, which listener SSL serves, expires at/],
      [201, [1, 1], "degraded", /CN=middle, which listener SSL serves, expired at/],
      [366, [2, 1], "unavailable", /serves, expired at .*; 1 more/],
    ] as const;
    for (const [day, counts, expected, reason] of stages) {
      days = day;
      assert.deepEqual(valuesOf("kaas_certificates_expiring"), counts, `day ${day}`);
      const { verdict, text } = await healthOf(wire);
      assert.match(text, reason);
      if (expected !== null) assert.equal(verdict, expected);
      assert.equal(/certificate/.test(health.healthz().reasons.join()), day > 200);
    }
    // A restart would not help.
    assert.equal(await (await fetch(`http://127.0.0.1:${healthPort}/livez`)).text(), "ok\n");
    pki.issue("broker", { signing: "-days 1000" });
    pki.write("trusted", pki.read("ca.crt"));
    await until(async () => (await healthOf(wire)).text === "", "the renewal");
  },
);

securityTest("A broker and a controller log and export the certificates of their HTTP clients", async (pki) => {
  const brokerPort = freePort();
  const controllerPort = freePort();
  const environment = {
    OTEL_EXPORTER_OTLP_ENDPOINT: `https://127.0.0.1:${freePort()}`,
    OTEL_EXPORTER_OTLP_CERTIFICATE: issueExpired(pki, "collector"),
    OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: pki.path("alice.crt"),
    OTEL_EXPORTER_OTLP_CLIENT_KEY: pki.path("alice.key"),
  };
  await using broker = await SecuredBroker.start(
    pki,
    ["SSL"],
    { "health.listen": `127.0.0.1:${brokerPort}` },
    { environment: { DENO_CERT: issueExpired(pki, "store") } },
  );
  await broker.logged(/a certificate needs renewal.*CN=store, which DENO_CERT trusts/);
  await scrapes(brokerPort, { [SERVED]: 0, [TRUSTED]: undefined, [expiring("DENO_CERT", "trusted")]: 1 });
  const flags = ["--health-listen", `127.0.0.1:${controllerPort}`];
  const controller = await startController(broker.process.dataFolder, flags, environment);
  await using _ = { [Symbol.asyncDispose]: async () => void await controller.end("SIGKILL") };
  const series = await scrape(controllerPort);
  assert.deepEqual(["trusted", "presented"].map((use) => series[expiring("the OTLP export", use)]), [1, 0]);
  await until(async () => /controller.*CN=collector/.test((await healthOf(broker.process)).text), "the report");
  assert.equal((await healthOf(broker.process)).verdict, "healthy");
});
