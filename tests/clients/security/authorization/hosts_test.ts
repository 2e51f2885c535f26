/** Compares the hosts of ACLs with Apache Kafka 4.4, the first with CIDR ranges (KIP-1276). */

import assert from "node:assert/strict";
import { listenOn } from "../../../../lib/base/listener_sockets.ts";
import { aclToWire } from "../../../../lib/security/authorization/acl_wire.ts";
import { aclOf, type Loose, LooseClient } from "../../../support/clients/loose_client.ts";
import { RawClient } from "../../../support/clients/raw_client.ts";
import {
  brokerIsKaas,
  brokersAreOwned,
  lacksKafka,
  startBroker,
  until,
} from "../../../support/processes/broker_process.ts";
import { freePort } from "../../../support/processes/ports.ts";

const hosts = [
  "* 127.0.0.1 127.0.0.2 0:0:0:0:0:0:0:1 localhost",
  "127.0.0.0/8 127.0.0.1/32 127.0.0.0/32 127.0.0.0/31 127.0.0.2/31 127.0.0.3/30 126.0.0.0/7 128.0.0.0/1 0.0.0.0/0",
  "::1/128 ::/128 ::/127 ::2/127 ::/0 ::/64 0:0:0:0:0:0:0:F/124 2001:db8::/32 ::ffff:127.0.0.0/104 ::ffff:0:0/96",
  "127.0.0.0/33 ::/129 127.0.0.0/-1 127.0.0.0/ /8 127.0.0.0/8/8 127.0.0.0/x 256.0.0.0/8 127.0.0.0/08 */8 :::/8",
  "127.0.0.0/255.0.0.0 localhost/8 127.0/8 127.0.0.0/008 127.000.0.0/8 127.0.0.010/29",
].flatMap((line) => line.split(" "));

/** Returns for each host the error of creating its ACLs, and what they do to a client at each loopback address. */
async function verdicts(apacheKafka: boolean): Promise<string[]> {
  await using stack = new AsyncDisposableStack();
  const addresses = listenOn("localhost", 0).map((probe) => (probe.close(), probe.addr.hostname));
  const ports = [freePort(), freePort()];
  const controller = `127.0.0.1:${freePort()}`;
  const six = addresses.slice(1).map((address) => `[${address}]:${ports[1]}`);
  const listeners = [`PLAINTEXT://127.0.0.1:${ports[0]}`, ...six.map((address) => `SIX://${address}`)].join();
  const settings = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    ...apacheKafka && {
      "listeners": `${listeners},CONTROLLER://${controller}`,
      "advertised.listeners": listeners,
      "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SIX:PLAINTEXT,CONTROLLER:PLAINTEXT",
      "controller.quorum.voters": `1@${controller}`,
    },
  };
  const flags = six.map((address) => `--listen=SIX=${address}`);
  const environment = { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
  const options = { apacheKafka, port: ports[0], settings, flags, ...apacheKafka && { environment } };
  stack.adopt(await startBroker(options), (broker) => broker.stop());
  const clients = await Array.fromAsync(
    addresses,
    async (hostname, at) => stack.use(new LooseClient(await RawClient.connect(ports[at], { hostname }))),
  );
  const errorsOf = async (client: LooseClient, name: string): Promise<number[]> => {
    const { topics } = await client.call("Metadata", { topics: [{ name }], allowAutoTopicCreation: false }, 9);
    return topics.map(({ errorCode }: Loose) => errorCode);
  };
  const everybody = { principal: "User:*", operation: "Describe" } as const;
  const created = await Array.fromAsync(hosts, async (host, at) => {
    const creations = (["Allow", "Deny"] as const)
      .map((permission) => aclToWire(aclOf({ ...everybody, host, permission, name: `${permission}-${at}` })));
    return (await clients[0].call("CreateAcls", { creations }, 3)).results.map(({ errorCode }: Loose) => errorCode);
  });
  await clients[0].grant({ ...everybody, name: "Deny-", patternType: "prefix" }, { name: "last" });
  await until(async () => (await errorsOf(clients[0], "last")).includes(29), "the ACLs to be in force");
  return await Array.fromAsync(hosts, async (host, at) => {
    const effects = await Array.fromAsync(
      clients,
      async (client) => `${await errorsOf(client, `Allow-${at}`)}/${await errorsOf(client, `Deny-${at}`)}`,
    );
    return `${host}: ${created[at]}; ${effects}`;
  });
}

const ignore = !brokersAreOwned || !brokerIsKaas || lacksKafka("the comparison of hosts");

Deno.test("Hosts and CIDR ranges are accepted, allow and deny as in Apache Kafka 4.4", { ignore }, async () => {
  const kafka = await verdicts(true);
  assert.match(kafka.join("\n"), /^127.0.0.0\/8: 0,0; 3\/29/m);
  assert.deepEqual(await verdicts(false), kafka);
});
