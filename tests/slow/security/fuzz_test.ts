/** Mutated authentications and TLS handshakes. None may get in, crash the broker, or put a secret into its log. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { saslMechanisms } from "../../../lib/config/authentication_settings.ts";
import { createTopicsRequest } from "../../../lib/protocol/messages/create_topics.ts";
import { saslAuthenticateRequest } from "../../../lib/protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest } from "../../../lib/protocol/messages/sasl_handshake.ts";
import { Certificate, verifiedPath } from "../../../lib/security/tls/certificates.ts";
import { certificatesIn } from "../../../lib/security/tls/key_stores.ts";
import { requestFrame } from "../../support/clients/raw_client.ts";
import { getsIn, handshake, isServed, loggedIn, scram } from "../../support/security/sasl_steps.ts";
import { PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";
import { seeds } from "../../support/seeds.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";

const [seed] = seeds(1);
console.log(`KAAS_TEST_SEED=${seed}`);
const seconds = Number(Deno.env.get("KAAS_TEST_FUZZ_SECONDS") ?? 3);
/** No mutation turns it into the right one. */
const WRONG = `not-${PASSWORD}-at-all`;
const scramMessages = ["n,a=alice,n=alice,r=abc,tokenauth=false", `c=biws,r=abc,p=${btoa(WRONG)}`];
const exchanges = Object.entries({
  "PLAIN": [`\0alice\0${WRONG}`],
  "SCRAM-SHA-256": scramMessages,
  "KAAS-BROKER": scramMessages,
  "OAUTHBEARER": [`n,,\x01auth=Bearer ${btoa('{"alg":"RS256"}')}.e30.${WRONG}\x01\x01`],
});

function mutated(random: SeededRandom, original: Uint8Array): Uint8Array {
  const at = random.below(original.length);
  const inserted = random.pick([
    () => Uint8Array.of(random.below(256)),
    () =>
      Buffer.from(random.pick(["", ",", "=", "\0", "\x01", ",p=", "\u0301"]).repeat(random.pick([1, 1, 3, 30_000]))),
    () => original.subarray(random.below(original.length)),
  ])();
  return Buffer.concat([original.subarray(0, at), inserted, original.subarray(at + random.pick([0, 1, 1, 1, 1e6]))]);
}

/** Returns the frames of an authentication, followed by a request that creates a topic. */
function conversation(random: SeededRandom): Uint8Array {
  const [mechanism, messages] = random.pick(exchanges);
  const header = { correlationId: 1 };
  const sometimes = (chance: number, bytes: Uint8Array) => random.chance(chance) ? mutated(random, bytes) : bytes;
  const frames = [
    requestFrame(saslHandshakeRequest, random.pick([0, 1, 1, 1]), { mechanism }, header),
    ...messages.map((message) =>
      requestFrame(
        saslAuthenticateRequest,
        random.below(3),
        { authBytes: sometimes(0.6, Buffer.from(message)) },
        header,
      )
    ),
  ];
  const topics = [{ name: "intruder", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }];
  return Buffer.concat([
    ...frames.map((frame) => sometimes(0.1, random.chance(0.1) ? random.pick(frames) : frame)),
    requestFrame(createTopicsRequest, 7, { topics }, header),
  ]);
}

async function clientHello(): Promise<Uint8Array> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  using client = await Deno.connectTls({ hostname: "127.0.0.1", port: listener.addr.port });
  const failed = client.handshake().catch(() => {});
  const server = await listener.accept();
  const bytes = new Uint8Array(8192);
  const count = await server.read(bytes);
  server.close();
  await failed;
  return bytes.subarray(0, count!);
}

securityTest(`Fuzzed SASL and TLS handshakes authenticate nobody (seed ${seed})`, async (pki) => {
  await using broker = await SecuredBroker.start(pki, ["SASL_PLAINTEXT", "SASL_SSL"], {
    "inter.broker.listener.name": "SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": saslMechanisms.join(),
    "sasl.oauthbearer.jwks.endpoint.url": `file:${pki.write("jwks", '{"keys":[]}')}`,
    "sasl.oauthbearer.expected.issuer": "issuer",
    "sasl.oauthbearer.expected.audience": "kafka",
  });
  using bystander = await loggedIn(broker.connectTls("SASL_SSL"));
  const hello = await clientHello();
  const endMs = performance.now() + seconds * 1000;
  const seeds = new SeededRandom(seed);
  await Promise.all(Array.from({ length: 8 }, async () => {
    for (const random = seeds.fork(); performance.now() < endMs;) {
      const kind = random.pick(["plain", "plain", "encrypted", "hello"]);
      using client =
        await (kind === "encrypted"
          ? broker.connectTls("SASL_SSL")
          : broker.connect(kind === "plain" ? "SASL_PLAINTEXT" : "SASL_SSL"));
      const bytes = kind === "hello" ? mutated(random, hello) : conversation(random);
      const staysToTheEnd = random.chance(0.8);
      await client.sendBytes(bytes).then(async () => {
        if (!staysToTheEnd) {
          return;
        }
        await client.connection.closeWrite();
        while (await client.connection.read(new Uint8Array(4096)) !== null);
      }).catch(() => {});
    }
  }));
  assert.ok(await isServed(bystander));
  assert.equal(broker.process.logs().match(/"authenticated"/g)?.length, 1);
  assert.doesNotMatch((await broker.admin("topics list")).out, /intruder/);
  assert.ok(await getsIn(broker.connectTls("SASL_SSL"), scram()));
});

securityTest("A password that the broker reads as a client ID is not logged", async (pki) => {
  await using broker = await SecuredBroker.start(pki, ["SASL_PLAINTEXT"], { "sasl.enabled.mechanisms": "PLAIN" });
  using client = await broker.connect("SASL_PLAINTEXT");
  await handshake(client, "PLAIN");
  const authBytes = Buffer.from(`\0alice\0${PASSWORD}`);
  const frame = requestFrame(saslAuthenticateRequest, 1, { authBytes }, { correlationId: 1 });
  // The client ID's length is at byte 12. With a wrong length, the ID takes in the whole body.
  new DataView(frame.buffer).setInt16(12, frame.length - 14);
  await client.sendBytes(frame);
  // Disposing of the broker checks its whole log for secrets.
  await broker.logged(/connection closed: malformed request/);
});

securityTest(`A fuzzed certificate is rejected, or keeps its subject and key (seed ${seed})`, (pki) => {
  const random = new SeededRandom(seed);
  const [alice] = certificatesIn(pki.read("alice.crt"));
  const trust = { caCerts: certificatesIn(pki.read("ca.crt")), revoked: new Set<string>() };
  for (let round = 0; round < seconds * 100; round++) {
    let accepted: Certificate;
    try {
      [accepted] = verifiedPath([new Certificate(mutated(random, alice.der))], trust, Date.now());
    } catch {
      continue;
    }
    assert.deepEqual([accepted.subject, accepted.id, accepted.publicKey], [alice.subject, alice.id, alice.publicKey]);
  }
});
