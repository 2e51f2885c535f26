/** The OTLP sender and a collector that offers HTTP/2. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { OtlpSender } from "../../../lib/base/observability/otlp/otlp_sender.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";
import { SilentProxy } from "../../support/silent_proxy.ts";

Deno.test("The OTLP sender replaces a connection that has gone silent", { ignore: !hasOpenssl() }, async () => {
  using pki = new Pki();
  const identity = { cert: pki.read("broker.crt"), key: pki.read("broker.key") };
  await using collector = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {}, ...identity },
    () => new Response(),
  );
  using proxy = new SilentProxy(collector.addr.port);
  const url = `https://127.0.0.1:${proxy.port}/v1/metrics`;
  const target = { url, headers: new Headers(), timeoutMs: 6000, compresses: false, tls: { ca: pki.path("ca.crt") } };
  const sender = new OtlpSender(target, silentLogger);
  const send = () => sender.send([Uint8Array.of(1)]);
  const before = await send();
  proxy.silence();
  const outcomes = [before, await send(), await send()];
  sender.close();
  assert.deepEqual(outcomes, [true, false, true]);
});
