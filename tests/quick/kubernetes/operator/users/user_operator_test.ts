/** KafkaUsers on a fake API server and a real folder. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { systemClock } from "../../../../../lib/base/clock.ts";
import { ClusterResources } from "../../../../../lib/kubernetes/operator/shared/cluster_resources.ts";
import { statusOf } from "../../../../../lib/kubernetes/operator/shared/conditions.ts";
import { CLUSTER_LABEL, kafkaUsers, secrets } from "../../../../../lib/kubernetes/operator/shared/kinds.ts";
import { dataOf, secretData, secretText } from "../../../../../lib/kubernetes/operator/shared/secrets.ts";
import { ManagedUsers } from "../../../../../lib/kubernetes/operator/users/managed_users.ts";
import { UserOperator } from "../../../../../lib/kubernetes/operator/users/user_operator.ts";
import { reconcileSecret } from "../../../../../lib/kubernetes/operator/users/user_secret.ts";
import { UserStore } from "../../../../../lib/security/authentication/user_store.ts";
import { AclStore } from "../../../../../lib/security/authorization/acl_store.ts";
import { QuotaStore } from "../../../../../lib/security/quotas/quota_store.ts";
import { fromBase64, isPasswordOf } from "../../../../../lib/security/sasl/scram.ts";
import { identityIn, storeAsPem } from "../../../../../lib/security/tls/key_stores.ts";
import { realDisk } from "../../../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../../../support/brokers/cluster_state.ts";
import { aclOf } from "../../../../support/clients/loose_client.ts";
import { fakeContext } from "../../../../support/kubernetes/fake_context.ts";
import { FakeKube } from "../../../../support/kubernetes/fake_kube.ts";
import { until } from "../../../../support/processes/broker_process.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { temporaryFolder } from "../../../../support/volumes/temporary_folder.ts";

const scram = { authentication: { type: "scram-sha-512" } };
const quotas = { producerByteRate: 10 };
const authorization = { type: "simple", acls: [{ resource: { type: "topic", name: "t" }, operations: ["Read"] }] };
const everything = { ...scram, authorization, quotas };
const ALICE = ["login alice", "Read User:alice", "quota alice"];

class World {
  readonly kube = new FakeKube();
  readonly clock = new SimulatedClock();
  readonly api = this.kube.api();
  readonly context = fakeContext(this.api, this.clock);
  readonly #folder = temporaryFolder();
  readonly state = stateOptions({ disk: realDisk, clock: systemClock, dataFolder: this.#folder.path });
  stop = () => Promise.resolve();

  constructor() {
    Deno.mkdirSync(`${this.state.dataFolder}/__cluster`);
    this.start();
  }

  watch(): ClusterResources {
    const resources = new ClusterResources(this.context, kafkaUsers);
    resources.watch.start();
    return resources;
  }

  start(resources = this.watch()): void {
    const operator = new UserOperator(this.context, resources, new ManagedUsers(this.state), () => [[]]);
    operator.start();
    this.stop = async () => void await Promise.all([operator.stop(), resources.watch.stop()]);
  }

  until(condition: () => Promise<boolean>): Promise<void> {
    return until(() => (this.clock.advance(10_000), condition()), String(condition));
  }

  /** Creates or changes alice, and waits until she is Ready for this reason, if there is one. */
  async put(spec: unknown, reason: string | null = "Accepted", more = {}): Promise<void> {
    const before = await this.api.get(kafkaUsers, "alice");
    const metadata = { ...before?.metadata, name: "alice", labels: { [CLUSTER_LABEL]: "kaas" }, ...more };
    await this.api[before ? "replace" : "create"](kafkaUsers, {
      apiVersion: "kaas.dev/v1alpha1",
      kind: "KafkaUser",
      metadata,
      spec,
    });
    await this.until(async () => {
      const resource = (await this.api.get(kafkaUsers, "alice"))!;
      const { observedGeneration, conditions } = statusOf(resource);
      return reason === null ||
        observedGeneration === resource.metadata.generation && conditions?.[0].reason === reason;
    });
  }

  async users(): Promise<UserStore> {
    const users = new UserStore(this.state);
    await users.reload();
    return users;
  }

  /** Waits until the volume has exactly this. */
  holds(...expected: string[]): Promise<void> {
    return this.until(async () =>
      expected.join() === [
        ...(await this.users()).names().map((name) => `login ${name}`),
        ...(await AclStore.load(this.state)).acls.map(({ operation, principal }) => `${operation} ${principal}`),
        ...Array.from((await QuotaStore.load(this.state)).table.entries(), ({ entity }) => `quota ${entity.user}`),
      ].join()
    );
  }

  accepts(password: string): Promise<void> {
    return this.until(async () => {
      const credential = (await this.users()).credential("alice", "SCRAM-SHA-512");
      return credential !== null && await isPasswordOf("SCRAM-SHA-512", credential, password);
    });
  }

  async putSecret(name: string, password: string, metadata = {}): Promise<void> {
    await this.api.delete(secrets, name);
    await this.api.create(secrets, {
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name, ...metadata },
      data: secretData({ password }),
    });
  }

  async secret(key: string): Promise<string> {
    return secretText(await this.api.get(secrets, "alice"), key);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await this.state.lock.stop();
    this.#folder.remove();
  }
}

Deno.test("A KafkaUser's password, ACLs and quotas are applied, restored, renamed and deleted with it", async () => {
  await using world = new World();
  await world.put(everything);
  await world.accepts(await world.secret("password"));
  const written = async () => [
    world.kube.requests.filter((one) => /^(create|update)/.test(one)),
    (await world.users()).credential("alice", "SCRAM-SHA-512"),
  ];
  const before = await written();
  await (await AclStore.load(world.state)).alter(() => [aclOf({ operation: "All" })]);
  await world.holds(...ALICE);
  assert.deepEqual(await written(), before);
  await world.put({ ...everything, authentication: { type: "tls-external" } });
  await world.holds("Read User:CN=alice", "quota CN=alice");
  assert.equal(await world.secret("password"), "");
  await world.api.delete(kafkaUsers, "alice");
  await world.holds();
});

Deno.test("A user that is deleted while no controller runs loses its access", async () => {
  await using world = new World();
  await world.put(everything);
  await world.stop();
  await world.api.delete(kafkaUsers, "alice");
  await world.holds(...ALICE);
  world.start();
  await world.holds();
});

for (const [missed, before] of [["its creation", null], ["a revoked right", everything]] as const) {
  Deno.test(`A new controller applies a user's present spec, though its watch has missed ${missed}`, async () => {
    await using world = new World();
    if (before !== null) await world.put(before);
    const resources = world.watch();
    await resources.watch.synced;
    await resources.watch.stop();
    const acls = [{ ...authorization.acls[0], operations: ["Write"] }];
    await world.put({ ...scram, authorization: { ...authorization, acls } });
    await world.stop();
    await (await AclStore.load(world.state)).alter(() => []);
    world.start(resources);
    await world.holds("login alice", "Write User:alice");
  });
}

Deno.test("The user operator keeps ACLs that it never managed, and the access of an unmanaged KafkaUser", async () => {
  await using world = new World();
  await (await AclStore.load(world.state)).alter(() => [aclOf({})]);
  await world.put({ quotas });
  await world.put({ quotas }, null, { labels: { [CLUSTER_LABEL]: "other" } });
  await world.holds("Read User:alice");
  await world.put(everything);
  await world.put({}, "Unmanaged", { annotations: { "kaas.dev/managed": "false" } });
  await world.api.delete(kafkaUsers, "alice");
  await world.until(async () => (await new ManagedUsers(world.state).refresh()).length === 0);
  await world.holds(...ALICE);
});

Deno.test("A KafkaUser's password follows its secretKeyRef, and a missing Secret blocks no ACL or quota", async () => {
  await using world = new World();
  const password = { valueFrom: { secretKeyRef: { name: "vault", key: "password" } } };
  await world.put({ ...everything, authentication: { ...scram.authentication, password } }, "SecretUnavailable");
  await world.holds(...ALICE.slice(1));
  for (const text of ["first", 'se"cond']) {
    await world.putSecret("vault", text, { annotations: { "kaas.dev/password-for": "bob, alice" } });
    await world.accepts(text);
  }
  assert.match(await world.secret("sasl.jaas.config"), /required username="alice" password="se\\"cond";$/);
});

Deno.test("A KafkaUser can read only Secrets annotated for it, and cannot use a CA Secret's name", async () => {
  await using world = new World();
  const user = (name: string) => ({ apiVersion: "kaas.dev/v1alpha1", kind: "KafkaUser", metadata: { name } });
  const take = (taker: string, name: string, key = "password") =>
    reconcileSecret(world.context, user(taker), {
      authentication: { type: "scram-sha-512", password: { valueFrom: { secretKeyRef: { name, key } } } },
    });
  const certify = (name: string) => reconcileSecret(world.context, user(name), { authentication: { type: "tls" } });
  await certify("bob");
  await world.putSecret("vault", "private", { annotations: { "kaas.dev/password-for": "alice2" } });
  for (const [name, key] of [["kaas-clients-ca", "ca.key"], ["bob", "user.key"], ["vault"], ["missing"]]) {
    await assert.rejects(take("alice", name, key), /no Secret .* kaas.dev\/password-for=alice$/);
  }
  await assert.rejects(take("vault", "vault"), /password-for=vault$/);
  await assert.rejects(certify("kaas-cluster-ca-cert"), /reserved/);
  assert.equal(await world.api.get(secrets, "alice"), null);
  await world.putSecret("vault", "shared", { annotations: { "kaas.dev/password-for": "*" } });
  assert.equal(await take("alice", "vault"), "shared");
});

Deno.test("The user operator never changes a Secret that it does not own, and uses it only if Strimzi's", async () => {
  await using world = new World();
  await world.putSecret("alice", "theirs");
  await world.put({});
  await world.put(scram, "SecretUnavailable");
  await world.holds();
  assert.equal(await world.secret("password"), "theirs");
  await world.putSecret("alice", "strimzi's", { labels: { "strimzi.io/kind": "KafkaUser" } });
  await world.accepts("strimzi's");
});

Deno.test("A KafkaUser's certificate is reissued only if it expires within 32 days or is not yet valid", async () => {
  const api = new FakeKube().api();
  const user = { apiVersion: "kaas.dev/v1alpha1", kind: "KafkaUser", metadata: { name: "alice" } };
  const [first, kept, renewed, afterStep] = await Array.fromAsync([0, 330, 334, 330], async (days) => {
    const nowMs = Date.now() + days * 86_400_000;
    await reconcileSecret(fakeContext(api, { ...systemClock, wallMs: () => nowMs }), user, {
      authentication: { type: "tls" },
    });
    const secret = await api.get(secrets, "alice");
    return identityIn(
      storeAsPem(fromBase64(dataOf(secret)["user.p12"]), secretText(secret, "user.password")),
      null,
      nowMs,
    ).cert;
  });
  assert.deepEqual([kept === first, renewed === first, afterStep === renewed], [true, false, false]);
});

Deno.test("The clients CA is renewed after eight years, and user certificates verify against old and new", async () => {
  const api = new FakeKube().api();
  const user = { apiVersion: "kaas.dev/v1alpha1", kind: "KafkaUser", metadata: { name: "alice" } };
  const [first, kept, renewed] = await Array.fromAsync([0, 7.9, 8.1], async (years) => {
    const wallMs = () => Date.now() + years * 365 * 86_400_000;
    await reconcileSecret(fakeContext(api, { ...systemClock, wallMs }), user, { authentication: { type: "tls" } });
    return new X509Certificate(secretText(await api.get(secrets, "kaas-clients-ca-cert"), "ca.crt"));
  });
  assert.equal(kept.validTo, first.validTo);
  assert.ok(Date.parse(renewed.validTo) - Date.parse(first.validTo) > 8 * 365 * 86_400_000);
  const issued = new X509Certificate(secretText(await api.get(secrets, "alice"), "user.crt"));
  for (const { publicKey, subject } of [first, renewed]) {
    assert.ok(issued.verify(publicKey) && issued.issuer === subject);
  }
});

Deno.test("A KafkaUser reports NotStored after a storage error, and is retried", async () => {
  await using world = new World();
  const obstacle = `${world.state.dataFolder}/__cluster/acls.json`;
  await Deno.mkdir(obstacle);
  await world.put(everything, "NotStored");
  await Deno.remove(obstacle);
  await world.holds(...ALICE);
});

for (const loss of ["damaged", "removed"]) {
  Deno.test(`ManagedUsers rejects changes after quotas.json was ${loss}, until a broker rewrites it`, async () => {
    await using world = new World();
    await world.stop();
    const quotas = new Map([["producer_byte_rate", 1]] as const);
    const users = new ManagedUsers(world.state);
    await users.set("alice", { username: "alice", quotas });
    const ofBroker = await QuotaStore.load(world.state);
    for (const end of ["", ".copy"]) {
      const path = `${world.state.dataFolder}/__cluster/configs/quotas.json${end}`;
      await (loss === "damaged" ? Deno.writeTextFile(path, "") : Deno.remove(path));
    }
    await assert.rejects(users.set("bob", { username: "bob", quotas }), /quotas.json is damaged or gone/);
    await assert.rejects((loss === "damaged" ? new ManagedUsers(world.state) : users).remove("alice"), /quotas.json/);
    await ofBroker.alter((table) => table);
    await world.holds("quota alice");
    await users.remove("alice");
    await world.holds();
  });
}

for (const isManaged of [false, true]) {
  Deno.test(`Deleting a KafkaUser just marked as ${isManaged ? "managed removes" : "unmanaged keeps"} its access`, async () => {
    await using world = new World();
    const marked = (managed: boolean) => ({ annotations: { "kaas.dev/managed": `${managed}` } });
    await world.put(everything);
    if (isManaged) await world.put(everything, "Unmanaged", marked(false));
    await world.stop();
    const standby = world.watch();
    await standby.watch.synced;
    await world.put(everything, null, marked(isManaged));
    await world.api.delete(kafkaUsers, "alice");
    await world.until(() => Promise.resolve(standby.get("alice") === undefined));
    world.start(standby);
    await world.until(async () => (await new ManagedUsers(world.state).refresh()).length === 0);
    await world.holds(...isManaged ? [] : ALICE);
  });
}

Deno.test("ManagedUsers.set() fails and stores nothing if the controller is no longer active", async () => {
  await using world = new World();
  await world.stop();
  const quotas = new Map([["producer_byte_rate", 1]] as const);
  await assert.rejects(new ManagedUsers(world.state, () => false).set("bob", { username: "bob", quotas }), /no longer/);
  await world.holds();
});

Deno.test("A KafkaUser keeps its lineage with a new password, but not after an unseen deletion", async () => {
  await using world = new World();
  const lineage = async () => (await world.users()).lineage("alice", "SCRAM-SHA-512");
  await world.put(scram);
  const first = await lineage();
  await world.api.delete(secrets, "alice");
  await world.until(async () => await world.secret("password") !== "");
  await world.accepts(await world.secret("password"));
  assert.equal(await lineage(), first);
  await world.stop();
  await world.api.delete(kafkaUsers, "alice");
  await world.put(scram, null);
  world.start();
  await world.until(async () => await lineage() !== first);
  await world.accepts(await world.secret("password"));
});
