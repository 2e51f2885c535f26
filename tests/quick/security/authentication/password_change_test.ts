/** What a new password and a deletion end, on a broker that sees only the outcome on the volume. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { systemClock } from "../../../../lib/base/clock.ts";
import { type CredentialChange, UserStore } from "../../../../lib/security/authentication/user_store.ts";
import type { SaslCredentials } from "../../../../lib/security/sasl/client.ts";
import { credentialOf, hmac, saltPassword, type ScramMechanism } from "../../../../lib/security/sasl/scram.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../../support/brokers/cluster_state.ts";
import { WireBroker } from "../../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../../support/clients/loose_client.ts";
import { RawClient } from "../../../support/clients/raw_client.ts";
import { adminText } from "../../../support/processes/admin.ts";
import { getsIn, isServed, loggedIn, scram } from "../../../support/security/sasl_steps.ts";
import { PASSWORD } from "../../../support/security/secured_broker.ts";

const STRONG = "SCRAM-SHA-512";
const WEAK = "SCRAM-SHA-256";

async function change(name: string, password: string | null, mechanism: ScramMechanism = STRONG) {
  const credential = password === null ? null : credentialOf(mechanism, await saltPassword(mechanism, password));
  return { name, mechanism, credential };
}

async function startWorld() {
  const cleanup = new AsyncDisposableStack();
  const wire = cleanup.use(
    await WireBroker.start({
      "listeners": ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"],
      "sasl.enabled.mechanisms": ["PLAIN", WEAK, STRONG],
      "sasl.users": `user_app="${PASSWORD}"`,
      "delegation.token.secret.key": "key",
    }),
  );
  const { authentication, listeners: [, { port }] } = wire.broker;
  const state = stateOptions({ disk: realDisk, clock: systemClock, dataFolder: wire.folder, nodeId: 9 });
  cleanup.defer(() => state.lock.stop());
  const world = {
    wire,
    connect: () => RawClient.connect(port),
    logIn: async (credentials?: SaslCredentials) => cleanup.use(await loggedIn(world.connect(), credentials)),
    /** Writes the changes as another process, and all at once. */
    async write(...changes: CredentialChange[]) {
      assert.equal(await new UserStore(state).alter(() => changes), null);
      await authentication.users.reload();
    },
    /** Stores a password for alice without a lineage, as the files of kaas 0.6.0 have it. */
    async writeWithoutLineage(password: string) {
      const path = `${wire.folder}/__cluster/credentials.json`;
      const { version, users } = JSON.parse(await Deno.readTextFile(path));
      users[0].scram = (await change("alice", password)).credential;
      await Deno.writeTextFile(`${path}.new`, JSON.stringify({ version, users }));
      await Deno.rename(`${path}.new`, path);
      await authentication.users.reload();
    },
    /** Resolves when the broker has checked all connections so far, which it does in their order. */
    async rechecked() {
      await world.write(await change("witness", PASSWORD));
      const witness = await world.logIn(scram("witness"));
      await world.write(await change("witness", null));
      await witness.closedByBroker();
    },
    async newToken() {
      using alice = await LooseClient.connect(port, "alice", PASSWORD);
      const { tokenId, hmac: secret } = await alice.call("CreateDelegationToken", {});
      return { ...scram(tokenId, Buffer.from(secret).toString("base64")), isDelegationToken: true };
    },
    [Symbol.asyncDispose]: () => cleanup.disposeAsync(),
  };
  await world.write(await change("alice", PASSWORD), await change("alice", PASSWORD, WEAK));
  return world;
}

Deno.test("A new password ends HTTP logins, but no Kafka connection and no delegation token", async () => {
  await using world = await startWorld();
  const { folder, broker: { authentication } } = world.wire;
  const token = await world.newToken();
  const logins = [scram(), { ...scram(), mechanism: WEAK }, { ...scram(), mechanism: "PLAIN" }, token] as const;
  const clients = await Promise.all(logins.map(world.logIn));
  const session = await authentication.httpLogin(`Basic ${btoa(`alice:${PASSWORD}`)}`, "127.0.0.1");
  await Deno.writeTextFile(`${folder}/.password`, "next");
  await adminText(`users set-password alice --data ${folder} --password-file ${folder}/.password`);
  await world.rechecked();
  assert.deepEqual(await Promise.all(clients.map(isServed)), [true, true, true, true]);
  assert.equal(session!.isValid!(), false);
  assert.ok(!await getsIn(world.connect(), scram()));
  assert.ok(await getsIn(world.connect(), scram("alice", "next")));
  assert.ok(await getsIn(world.connect(), token));
});

Deno.test("An unseen deletion ends connections and tokens, even if the same keys return", async () => {
  await using world = await startWorld();
  const same = await change("alice", PASSWORD);
  await world.write(same);
  const token = await world.newToken();
  const clients = [await world.logIn(), await world.logIn(token)];
  await world.write(await change("alice", null), await change("alice", null, WEAK), same);
  for (const client of clients) await client.closedByBroker();
  assert.ok(!await getsIn(world.connect(), token));
  assert.ok(await getsIn(world.connect(), scram()));
});

Deno.test("Deleting the credential of one mechanism ends only the connections that have used it", async () => {
  await using world = await startWorld();
  const strong = await world.logIn();
  const weak = await world.logIn({ ...scram(), mechanism: WEAK });
  await world.write(await change("alice", null, WEAK));
  await weak.closedByBroker();
  assert.ok(await isServed(strong));
});

Deno.test("A connection of a user in sasl.users outlasts a stored password, but not a deletion", async () => {
  await using world = await startWorld();
  const app = await world.logIn(scram("app"));
  await world.write(await change("app", "next", WEAK));
  await world.rechecked();
  assert.ok(await isServed(app));
  await world.write(await change("app", null, WEAK), await change("app", "next"));
  await app.closedByBroker();
});

Deno.test("A credential without a lineage ends connections, and a later password for its user does not", async () => {
  await using world = await startWorld();
  const before = await world.logIn();
  await world.writeWithoutLineage("second");
  await before.closedByBroker();
  const after = await world.logIn(scram("alice", "second"));
  await world.write(await change("alice", "third"));
  await world.rechecked();
  assert.ok(await isServed(after));
});

Deno.test("A stored token that has password hashes in place of lineages ends when its user is deleted", async () => {
  await using world = await startWorld();
  const strong = await change("alice", PASSWORD);
  await world.write(strong);
  const token = await world.newToken();
  const tokens = world.wire.broker.authentication.tokens!;
  const credentials = [hmac(WEAK, "key", strong.credential!.storedKey).toString("base64", 0, 12)];
  await tokens.alter(() => tokens.all().map((one) => ({ ...one, lineages: undefined, credentials })));
  assert.ok(await getsIn(world.connect(), token));
  await world.write(await change("alice", null), await change("alice", null, WEAK));
  assert.ok(!await getsIn(world.connect(), token));
});
