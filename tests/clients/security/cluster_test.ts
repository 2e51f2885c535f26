/** Brokers among themselves. */

import assert from "node:assert/strict";
import { keepAlive, systemClock } from "../../../lib/base/clock.ts";
import { Connection } from "../../../lib/network/client/connection.ts";
import { connectInterBroker } from "../../../lib/network/client/transport.ts";
import {
  createAclsRequest,
  createAclsResponse,
  deleteAclsRequest,
  deleteAclsResponse,
} from "../../../lib/protocol/messages/acls.ts";
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from "../../../lib/protocol/messages/describe_user_scram_credentials.ts";
import { ClusterSecret } from "../../../lib/security/authentication/cluster_secret.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../support/brokers/cluster_state.ts";
import type { RawClient } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { javaSettings } from "../../support/security/client_logins.ts";
import { getsIn, isServed, loggedIn, passesAsBroker, scram } from "../../support/security/sasl_steps.ts";
import { PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";
import { canInjectFaults, InjectedFaults } from "../../support/volumes/injected_faults.ts";

const PARTITIONS = 3;
const settings = {
  "inter.broker.listener.name": "SASL_SSL",
  "authorizer.class.name": "StandardAuthorizer",
  "super.users": "User:alice",
  "broker.session.timeout.ms": "30000",
};

async function mayDescribe(client: RawClient): Promise<boolean> {
  const reply = await client.call(describeUserScramCredentialsRequest, describeUserScramCredentialsResponse, 0, {
    users: null,
  });
  return reply.errorCode === 0;
}

/** Waits until {@link mayDescribe} gives this answer on each connection. */
async function everywhere(clients: RawClient[], isAllowed: boolean): Promise<void> {
  for (const client of clients) await until(async () => await mayDescribe(client) === isAllowed, "the ACL");
}

/** Creates or removes the ACL that lets bob describe the cluster. */
async function setAcl(client: RawClient, isAllowed: boolean): Promise<void> {
  const right = { operation: 8, permissionType: 3 };
  const creation = { ...right, resourceType: 4, resourceName: "kafka-cluster", principal: "User:bob", host: "*" };
  const filter = { ...right, resourceTypeFilter: 4, resourceNameFilter: null, principalFilter: null, hostFilter: null };
  if (isAllowed) await client.call(createAclsRequest, createAclsResponse, 3, { creations: [creation] });
  else await client.call(deleteAclsRequest, deleteAclsResponse, 3, { filters: [filter] });
}

securityTest("Three SASL_SSL brokers apply security changes during transactions", async (pki, t) => {
  await using stack = new AsyncDisposableStack();
  const dataFolder = pki.path("data");
  const faults = canInjectFaults ? stack.use(new InjectedFaults()) : null;
  const where = ["--data", dataFolder, "--password-file", pki.write("password", PASSWORD)];
  for (const name of ["alice", "bob"]) await run(["admin", "users", "create", name, ...where]);
  const brokers = await Array.fromAsync(
    [0, 1, 2],
    async () =>
      stack.use(
        await SecuredBroker.start(pki, ["SASL_SSL"], settings, { dataFolder, environment: faults?.environment }),
      ),
  );
  const environment = {
    KAAS_CLIENT_USERNAME: "alice",
    KAAS_CLIENT_PASSWORD: PASSWORD,
    KAAS_CLIENT_TLS_CA: pki.path("ca.crt"),
  };
  const admin = async (command: string) =>
    assert.equal((await brokers[0].admin(command, "SASL_SSL", environment)).err, "");
  const connectAll = (name: string) =>
    Promise.all(brokers.map(async (one) => stack.use(await loggedIn(one.connectTls("SASL_SSL"), scram(name)))));
  await admin(`topics create orders --partitions ${PARTITIONS}`);
  const bootstrap = brokers.map((one) => one.address("SASL_SSL")).join();
  const config = javaSettings({ bootstrap, ca: pki.path("ca.crt"), ...scram() });
  const java = stack.adopt(ClientProcess.start("kafka-clients-4.4", bootstrap)!, (client) => client.close());
  // Each transaction needs calls between the brokers.
  const writing = java.write({ topic: "orders", partitions: PARTITIONS, transactionalId: "writer", config });
  const progress = (before = writing.events.length) => writing.until(() => writing.events.length > before);
  await progress();
  const alices = await connectAll("alice");
  const bobs = await connectAll("bob");

  await t.step("a renewed certificate cuts no connection", async () => {
    pki.issue("broker");
    for (const broker of brokers) await broker.logged(/TLS files reloaded/);
    for (const bob of bobs) assert.ok(await isServed(bob));
  });
  await t.step("ACLs reach the open connections of all brokers", async () => {
    for (const isAllowed of [true, false]) {
      await setAcl(alices[Number(isAllowed)], isAllowed);
      await everywhere(bobs, isAllowed);
    }
  });
  await t.step({
    name: "while the volume hangs, logins and ACLs are still enforced, and an ACL change applies afterwards",
    ignore: faults === null,
    async fn() {
      faults!.start("hang", dataFolder);
      using hang = new DisposableStack();
      hang.defer(() => faults!.end());
      await new Promise((resolve) => setTimeout(resolve, 700));
      const granting = setAcl(alices[2], true);
      for (const broker of brokers) {
        assert.ok(await getsIn(broker.connectTls("SASL_SSL"), { ...scram("bob"), mechanism: "PLAIN" }));
        assert.ok(!await getsIn(broker.connectTls("SASL_SSL"), scram("bob", "wrong")));
      }
      for (const bob of await connectAll("bob")) assert.ok(!await mayDescribe(bob));
      hang.dispose();
      await granting;
      // On a slow machine, the first attempt may have timed out.
      if (!await mayDescribe(bobs[2])) await setAcl(alices[2], true);
      await everywhere(bobs, true);
    },
  });
  await t.step("a deleted user loses all connections, and a super user cannot act as a broker", async () => {
    await admin("users delete bob");
    for (const bob of bobs) await bob.closedByBroker();
    for (const alice of alices) assert.ok(!await passesAsBroker(alice));
  });
  await t.step("a rolling restart, which also replaces the secret, loses no record and no change of ACLs", async () => {
    for (const name of ["secret.json", "secret.json.copy"]) await Deno.remove(`${dataFolder}/__cluster/${name}`);
    const { err } = await brokers[0].admin(
      `users create bob --password-file ${pki.path("password")}`,
      "SASL_SSL",
      environment,
    );
    assert.match(err, /^bob gets the ACLs that this name has already/);
    for (const broker of brokers) await until(() => getsIn(broker.connectTls("SASL_SSL"), scram("bob")), "the user");
    for (const [at, { process }] of brokers.entries()) {
      const isAllowed = at === 1;
      assert.equal(await process.terminate(), 0);
      using alice = await loggedIn(brokers[(at + 1) % brokers.length].connectTls("SASL_SSL"));
      await setAcl(alice, isAllowed);
      await process.restart();
      const clients = await connectAll("bob");
      assert.equal(await mayDescribe(clients[at]), isAllowed, "the first answer after the restart");
      await everywhere(clients, isAllowed);
      await progress();
    }
    const { offsets } = await java.stop(writing);
    await Promise.all(offsets.map(async (acked, partition) => {
      const committed = { ...config, "isolation.level": "read_committed" };
      const read = await java.consumeKeys({
        topic: "orders",
        partition,
        from: 0,
        count: acked.length,
        config: committed,
      });
      assert.deepEqual(read, acked.map((offset, round) => ({ offset, key: String(round) })));
    }));
  });
}, "kafka-clients-4.4");

securityTest("Only a holder of the cluster secret authenticates as a broker", async (pki, t) => {
  await using broker = await SecuredBroker.start(pki, ["SSL"], {
    "node.id": "0",
    "inter.broker.listener.name": "SSL",
    "ssl.client.auth": "required",
  });
  const { dataFolder } = broker.process;
  const logInAt = async (port: number, dataFolder: string) => {
    const state = stateOptions({ disk: realDisk, clock: systemClock, dataFolder, nodeId: 9 });
    const address = { host: "127.0.0.1", port, interBroker: "tls" } as const;
    const connection = new Connection(address, {
      clock: systemClock,
      clientId: "test",
      negotiatesVersions: false,
      async connect(_, signal) {
        const { socket, serverCertificate } = await connectInterBroker(address, signal);
        return { socket, logIn: (exchange) => new ClusterSecret(state).logIn(exchange, serverCertificate) };
      },
    });
    await keepAlive(connection.ready(60_000)).finally(() => (connection.close(), state.lock.stop()));
  };

  await t.step("a client with the volume's secret is accepted, even without a certificate", async () => {
    await logInAt(broker.ports.SSL, dataFolder);
    await assert.rejects(logInAt(broker.ports.SSL, pki.folder), /cannot authenticate to .*: Authentication failed/);
  });
  await t.step("a man in the middle who relays the authentication is rejected", async () => {
    using listener = Deno.listenTls({
      hostname: "127.0.0.1",
      port: 0,
      cert: pki.read("alice.crt"),
      key: pki.read("alice.key"),
    });
    const relaying = listener.accept().then(async (victim) => {
      const { connection } = await broker.connectTls("SSL", "alice");
      await Promise.allSettled([
        victim.readable.pipeTo(connection.writable),
        connection.readable.pipeTo(victim.writable),
      ]);
    });
    await assert.rejects(logInAt(listener.addr.port, dataFolder), /cannot authenticate to .*: Authentication failed/);
    await broker.logged(/User:CN=alice.*KAAS-BROKER.*wrong password/);
    await relaying;
  });
  await t.step("an anonymous client is rejected", async () => {
    using client = await broker.connect("PLAINTEXT");
    assert.ok(!await passesAsBroker(client));
  });
});
