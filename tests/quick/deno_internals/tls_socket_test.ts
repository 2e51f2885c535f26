/** These fail where `tls_socket.ts` would silently fall back to the documented behaviour. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { connect, createSecureContext, TLSSocket } from "node:tls";
import { flowControlOf, peerCertificates, takeOverReads } from "../../../lib/deno_internals/tls_socket.ts";
import { hasFullTls } from "../../../lib/network/tls_support.ts";
import { issueCertificate } from "../../../lib/security/tls/issuing.ts";
import { until } from "../../support/processes/broker_process.ts";

/** Long enough for bytes to cross loopback, had they been sent. */
const QUIET_MS = 100;

Deno.test("Deno's TLS sockets have the internals that kaas relies on", { ignore: !hasFullTls }, async (t) => {
  const validity = { nowMs: Date.now(), days: 1 };
  const ca = await issueCertificate({ commonName: "ca", issuer: null, ...validity });
  const keyPair = await issueCertificate({ commonName: "both", hosts: ["localhost"], issuer: ca, ...validity });
  const certificate = new Uint8Array(new X509Certificate(keyPair.cert).raw);
  const options = { ...keyPair, ca: ca.cert, maxVersion: "TLSv1.2" } as const;

  using cleanup = new DisposableStack();
  const server = cleanup.adopt(createServer({ pauseOnConnect: true }), (server) => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const client = connect({ host: "127.0.0.1", port, servername: "localhost", ...options });
  const [tcp] = await once(server, "connection");
  const socket = new TLSSocket(tcp, { isServer: true, secureContext: createSecureContext(options), requestCert: true });
  for (const one of [client, socket, tcp]) cleanup.defer(() => void one.on("error", () => {}).destroy());

  const firstTurn = Promise.withResolvers<void>();
  let turns = 0;
  let received = "";
  const buffers = new Set<ArrayBufferLike>();
  takeOverReads(socket, tcp, {
    turn: () => (turns++, firstTurn.promise),
    onData(bytes) {
      received += Buffer.from(bytes);
      buffers.add(bytes.buffer);
    },
  });
  const secure = once(socket.resume(), "secure");

  await t.step("the handshake does not proceed until the turn callback resolves", async () => {
    await until(() => turns > 0, "a turn");
    await delay(QUIET_MS);
    assert.deepEqual(peerCertificates(socket), []);
    firstTurn.resolve();
    await secure;
  });
  await t.step("the client's certificate is available", () => {
    assert.deepEqual(peerCertificates(socket).map((der) => new Uint8Array(der)), [certificate]);
  });
  await t.step("reads share one buffer, and stop while they are paused", async () => {
    const flow = flowControlOf(tcp);
    client.write("one");
    await until(() => received === "one", "the first bytes");
    flow.pause();
    client.write("two");
    await delay(QUIET_MS);
    assert.equal(received, "one");
    flow.resume();
    await until(() => received === "onetwo", "the second bytes");
    assert.equal(buffers.size, 1);
  });
});
