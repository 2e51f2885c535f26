/** Key stores as openssl and keytool write them. */

import assert from "node:assert/strict";
import { certificatesIn, identityIn, storeAsPem } from "../../../../lib/security/tls/key_stores.ts";
import { isAvailable, succeeds } from "../../../support/processes/programs.ts";
import { hasOpenssl, Pki } from "../../../support/security/pki.ts";

const needsOpenssl = { ignore: !hasOpenssl() };
const needsKeytool = { ignore: !hasOpenssl() || !isAvailable("keytool", succeeds("keytool", "-help")) };
const PASSWORD = "pässwörd-€";

function exported(pki: Pki, password: string, flags = ""): void {
  const words = `pkcs12 -export -in broker.crt -inkey broker.key -certfile ca.crt -out store.p12 ${flags}`;
  pki.openssl(words.trim(), "-passout", `file:${pki.write("password", `${password}\n`)}`);
}

/** Checks that the store has the broker's key, and both certificates byte for byte. */
function assertIntact(pki: Pki, password: string): void {
  const pem = storeAsPem(Deno.readFileSync(pki.path("store.p12")), password);
  assert.equal(identityIn(pem, null, Date.now()).cert, pki.read("broker.crt") + pki.read("ca.crt"));
  assert.equal(certificatesIn(pem).length, 2);
}

Deno.test("A PKCS#12 store opens with a password beyond ASCII, and not with another", needsOpenssl, () => {
  using pki = new Pki();
  const schemes = [
    "",
    "-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1",
    "-keypbe NONE -certpbe NONE",
    "-nomac",
  ];
  for (const flags of schemes) {
    exported(pki, PASSWORD, flags);
    assertIntact(pki, PASSWORD);
    assert.throws(() => assertIntact(pki, "passwörd-€"), /its password is wrong/, flags);
  }
  exported(pki, "");
  assertIntact(pki, "");
});

Deno.test("An encrypted PEM key opens with a password beyond ASCII", needsOpenssl, () => {
  using pki = new Pki();
  const key = pki.openssl("pkcs8 -topk8 -in broker.key -passout", `file:${pki.write("password", PASSWORD)}`);
  assert.equal(identityIn(pki.read("broker.crt") + key, PASSWORD, Date.now()).cert, pki.read("broker.crt"));
});

Deno.test("A PKCS#12 store yields a certificate that is signed with RSA-PSS unchanged", needsOpenssl, () => {
  using pki = new Pki();
  pki.issue("ca", { issuer: "ca", key: "rsa:2048" });
  const signing = "-days 2 -sha256 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:20";
  pki.issue("broker", { key: "rsa:2048", signing });
  exported(pki, "secret");
  assertIntact(pki, "secret");
});

Deno.test("A secret entry in a PKCS#12 store is skipped", needsKeytool, () => {
  using pki = new Pki();
  exported(pki, "secret");
  pki.run(
    "keytool",
    ..."-genseckey -alias s -keyalg AES -keysize 128 -keystore store.p12 -storepass secret".split(" "),
  );
  assertIntact(pki, "secret");
});
