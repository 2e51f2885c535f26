/** The kinds of CA that openssl makes: each is accepted, or refused with the reason. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { systemClock } from "../../../../lib/base/clock.ts";
import { type LogFields, silentLogger } from "../../../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { ListenerSecurity } from "../../../../lib/config/listener_security.ts";
import { hasFullTls } from "../../../../lib/network/tls_support.ts";
import { Certificate, verifiedPath } from "../../../../lib/security/tls/certificates.ts";
import { certificatesIn } from "../../../../lib/security/tls/key_stores.ts";
import { ListenerTls } from "../../../../lib/security/tls/listener_tls.ts";
import { CA_EXTENSIONS, hasOpenssl, Pki } from "../../../support/security/pki.ts";

const needsTools = { ignore: !hasOpenssl() || !hasFullTls };
const onCurve = (name: string): string => `ec -pkeyopt ec_paramgen_curve:${name}`;
const pss = (salt: string): string => `-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:${salt}`;

function verify(pki: Pki, root: string, presented: Certificate[] = certificatesIn(pki.read("client.crt"))): void {
  verifiedPath(presented, { caCerts: certificatesIn(pki.read(`${root}.crt`)), revoked: new Set() }, Date.now());
}

Deno.test("The signatures of all usual CAs are verified", needsTools, () => {
  using pki = new Pki();
  const cases: [key: string, ...signings: string[]][] = [
    [onCurve("P-256"), "-sha512"],
    [onCurve("P-384"), "-sha256", "-sha512"],
    [onCurve("P-521"), "-sha384", "-sha512"],
    ["ed25519", ""],
    ["rsa:2048", pss("20"), pss("digest"), pss("max"), `-sha384 ${pss("0")}`],
    ["rsa-pss -pkeyopt rsa_keygen_bits:2048", "-sha256"],
    // Several primes are found much sooner than two.
    ["rsa:4608 -pkeyopt rsa_keygen_primes:4", "-sha256", "-sha512", pss("digest")],
  ];
  for (const [key, ...signings] of cases) {
    pki.issue("root", { issuer: "root", key, extensions: CA_EXTENSIONS });
    for (const signing of signings) {
      pki.issue("client", { issuer: "root", signing: `-days 2 ${signing}`.trim() });
      const [own] = certificatesIn(pki.read("client.crt"));
      assert.doesNotThrow(() => verify(pki, "root", [own]), `${key} ${signing}`);
      const renamed = Uint8Array.from(own.der);
      renamed[Buffer.from(renamed).indexOf("client")] ^= 1;
      assert.throws(
        () => verify(pki, "root", [new Certificate(renamed)]),
        /not from a trusted CA/,
        `${key} ${signing}`,
      );
    }
  }
});

Deno.test("Critical policy constraints are recognized and enforced", needsTools, () => {
  using pki = new Pki();
  const required = "policyConstraints=critical,requireExplicitPolicy:0";
  const inhibited = "inhibitAnyPolicy=critical,0";
  const [one, other, any] = ["1.2.3", "1.2.4", "2.5.29.32.0"].map((policy) => `certificatePolicies=${policy}`);
  const cases: [ofCa: string[], ofClient: string[], isValid: boolean][] = [
    [["policyConstraints=critical,inhibitPolicyMapping:0", inhibited], [], true],
    [["policyConstraints=critical,requireExplicitPolicy:2"], [], true],
    [[required, one], [one], true],
    [[required, any, inhibited], [one], true],
    [[required, one], [any], true],
    [[required, one, inhibited], [any], false],
    [[required, one], [other], false],
    [[required, one], [], false],
  ];
  for (const [ofCa, ofClient, isValid] of cases) {
    pki.issue("middle", { extensions: [...CA_EXTENSIONS, ...ofCa] });
    pki.issue("client", { issuer: "middle", extensions: ["basicConstraints=CA:FALSE", ...ofClient] });
    if (isValid) verify(pki, "ca");
    else assert.throws(() => verify(pki, "ca"), /lacks a policy that its CAs require/, `${ofCa} ${ofClient}`);
    verify(pki, "middle");
  }
});

Deno.test("What is not supported is named in the refusal, and when the trust store loads", needsTools, async () => {
  using pki = new Pki();
  pki.issue("root", { issuer: "root", key: "rsa:2048", extensions: CA_EXTENSIONS });
  pki.issue("client", { issuer: "root", signing: `-days 2 ${pss("digest")} -sigopt rsa_mgf1_md:sha512` });
  assert.throws(() => verify(pki, "root"), /CN=client has a signature of type 1.2.840.113549.1.1.10/);

  pki.issue("long", { issuer: "long", key: onCurve("P-521"), extensions: CA_EXTENSIONS });
  pki.issue("client", { issuer: "long", signing: "-days 2 -sha256" });
  try {
    // A later runtime may know this signature.
    verify(pki, "long");
  } catch (error) {
    assert.match(String(error), /CN=client is signed with P-521 and SHA-256.*-sha512/);
  }

  pki.issue("root", { issuer: "root", key: onCurve("brainpoolP256r1"), extensions: CA_EXTENSIONS });
  pki.issue("client", { issuer: "root" });
  const message = "certificate CN=root has a key on the curve 1.3.36.3.3.2.8.1.1.7, which kaas does not support";
  assert.throws(() => verify(pki, "root"), { message });
  const config = BrokerConfig.of({
    "listeners": "SSL://127.0.0.1:0",
    "ssl.client.auth": "required",
    "ssl.keystore.location": pki.path("broker.pem"),
    "ssl.truststore.certificates": pki.read("ca.crt") + pki.read("root.crt") + pki.read("long.crt"),
  });
  const problems: unknown[] = [];
  await ListenerTls.load(new ListenerSecurity(config, "SSL"), {
    disk: { readFile: (path) => Deno.readFile(path) },
    clock: systemClock,
    logger: { ...silentLogger, warn: (_: string, fields?: LogFields) => problems.push(fields?.problem) },
  });
  assert.deepEqual(problems, [message, "certificate CN=long has a P-521 key, and must not sign with SHA-256"]);
});

Deno.test("A peer cannot have more than ten of its own keys tried", needsTools, () => {
  using pki = new Pki();
  pki.issue("twin", { subject: "/CN=middle", extensions: CA_EXTENSIONS });
  pki.issue("middle", { extensions: CA_EXTENSIONS });
  pki.issue("client", { issuer: "middle" });
  const [own, middle, twin] = certificatesIn(pki.read("client.crt") + pki.read("twin.crt"));
  verify(pki, "ca", [own, ...Array(9).fill(twin), middle]);
  assert.throws(() => verify(pki, "ca", [own, ...Array(10).fill(twin), middle]), /not from a trusted CA/);
});
