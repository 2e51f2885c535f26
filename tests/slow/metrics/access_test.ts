/** Who may read what a secured broker has measured. */

import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { startController } from "../../../lib/cluster/controller/start_controller.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { createAclsRequest, createAclsResponse } from "../../../lib/protocol/messages/acls.ts";
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from "../../../lib/protocol/messages/alter_user_scram_credentials.ts";
import { issueCertificate } from "../../../lib/security/tls/issuing.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { operate } from "../../support/clients/operations.ts";
import { commit, scrapes, withHealth } from "../../support/metrics/scrape.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFile } from "../../support/volumes/temporary_folder.ts";

const TOPIC = 2;
const GROUP = 3;
const CLUSTER = 4;
const DENY = 2;
const ALLOW = 3;
const DESCRIBE = 8;
const withAcls = { "authorizer.class.name": "StandardAuthorizer", "allow.everyone.if.no.acl.found": true };

async function addAcl(
  wire: WireBroker,
  user: string,
  permissionType: number,
  resourceType: number,
  resourceName: string,
) {
  const acl = { principal: `User:${user}`, host: "*", operation: DESCRIBE, permissionType, resourceType, resourceName };
  const { results } = await wire.client.call(createAclsRequest, createAclsResponse, 3, { creations: [acl] });
  assert.equal(results[0].errorCode, 0);
}

async function get(url: string, login?: string, client?: Deno.HttpClient) {
  const authorization = login?.includes(":") ? `Basic ${btoa(login)}` : login;
  const response = await fetch(url, { headers: authorization ? { authorization } : {}, client });
  return { status: response.status, text: await response.text() };
}

Deno.test("Metrics and details need authentication and Describe on the cluster, also over TLS; probes do not", async () => {
  using keyStore = temporaryFile("broker.pem");
  const renew = async () => {
    const terms = { nowMs: Date.now(), days: 1 };
    const issuer = await issueCertificate({ ...terms, commonName: "ca", issuer: null });
    const { cert, key } = await issueCertificate({ ...terms, commonName: "broker", hosts: ["127.0.0.1"], issuer });
    await Deno.writeTextFile(keyStore.path, `${cert}\n${key}`);
    return Deno.createHttpClient({ caCerts: [issuer.cert] });
  };
  using first = await renew();
  const tlsPort = freePort();
  await using wire = await WireBroker.start({
    ...withAcls,
    listeners: ["PLAINTEXT://127.0.0.1:0", "SASL_SSL://127.0.0.1:0"],
    "ssl.keystore.location": keyStore.path,
    "health.ssl.port": tlsPort,
  }, withHealth);
  const salt = new Uint8Array(16);
  const saltedPassword = pbkdf2Sync("right", salt, 4096, 32, "sha256");
  await wire.client.call(alterUserScramCredentialsRequest, alterUserScramCredentialsResponse, 0, {
    deletions: [],
    upsertions: ["monitor", "app"].map((name) => ({ name, mechanism: 1, iterations: 4096, salt, saltedPassword })),
  });
  await wire.createTopic("t");
  await wire.append("t", { records: [{ value: "opens the partition" }] });
  await addAcl(wire, "monitor", ALLOW, CLUSTER, "kafka-cluster");
  const controller = await startController(
    BrokerConfig.of({ ...withAcls, "log.dir": wire.folder }),
    silentLogger,
    withHealth,
  );
  await using _controller = { [Symbol.asyncDispose]: () => controller.stop() };

  const [plain, ofController] = [wire.broker, controller].map(({ healthPort }) => `http://127.0.0.1:${healthPort}`);
  const secure = `https://127.0.0.1:${tlsPort}`;
  const logins = [undefined, "monitor:wrong", `Kaas ${"0".repeat(64)}`, "app:right", "monitor:right"];
  for (const base of [plain, secure, ofController]) {
    const answers = (path: string) => Promise.all(logins.map((login) => get(base + path, login, first)));
    for (const path of base === ofController ? ["/metrics"] : ["/metrics", "/partitions"]) {
      assert.deepEqual((await answers(path)).map(({ status }) => status), [401, 401, 401, 403, 200], base + path);
    }
    assert.deepEqual((await answers("/healthz")).map(({ text }) => text.includes("reasons")), [
      false,
      false,
      false,
      false,
      true,
    ]);
    for (const path of ["/livez", "/readyz", "/healthz"]) {
      await until(async () => (await get(base + path, undefined, first)).status === 200, path);
    }
  }
  assert.match((await run(["admin", "partitions", "--states", "--data", wire.folder])).out, /leading/);
  using second = await renew();
  await until(() => get(`${secure}/livez`, undefined, second).then(() => true, () => false), "the new certificate");
});

Deno.test("DescribeStatus and DescribeLag omit resources that the caller may not describe", async () => {
  await using wire = await WireBroker.start({ ...withAcls, "health.anonymous.enable": true }, withHealth);
  const names = ["open", "secret"];
  for (const topic of names) {
    await wire.createTopic(topic);
    await wire.append(topic, batchOf(["x"]));
    for (const group of names) await commit([wire], group, topic, [0]);
  }
  for (const type of [TOPIC, GROUP]) await addAcl(wire, "ANONYMOUS", DENY, type, "secret");
  await addAcl(wire, "ANONYMOUS", DENY, CLUSTER, "kafka-cluster");
  await scrapes(wire.broker.healthPort, { 'kafka_consumergroup_lag_sum{consumergroup="secret",topic="secret"}': 1 });
  const status = () => operate(wire.client, "DescribeStatus", { includeGroups: true });
  await until(async () => (await status()).topics.length > 0, "rates");
  const told = await status();
  assert.deepEqual([told.folders, told.groups.map(({ partitions }) => partitions.length)], [[], [1]]);
  assert.doesNotMatch(JSON.stringify(told), /secret/);
  for (const historyOf of names) {
    const { lagHistory } = await operate(wire.client, "DescribeStatus", { historyOf });
    assert.deepEqual(lagHistory, [], "a total would tell of the secret topic");
  }
  const positions = [...names, "unknown"].map((topic) => ({ topic, partition: 0, offset: 0 }));
  const results = await operate(wire.client, "DescribeLag", { positions });
  assert.deepEqual(results.map(({ lag }) => lag), [1, -1, -1]);
});
