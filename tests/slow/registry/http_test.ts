/** The registry's port: who gets in, and what hostile clients achieve. */

import assert from "node:assert/strict";
import { MAX_REQUEST_BYTES } from "../../../lib/registry/api.ts";
import { startServed } from "../../clients/console/served.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { checkRegistry, record, Rest, submitted } from "../../support/schemas/rest.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const connect = (url: string) => Deno.connect({ hostname: "127.0.0.1", port: Number(new URL(url).port) });

async function statusWithHost(socket: Deno.Conn, host: string): Promise<number> {
  await socket.write(new TextEncoder().encode(`GET /subjects HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`));
  return Number((await new Response(socket.readable).text()).split(" ")[1]);
}

/** Returns whether no thread of a process runs, or waits for a core. */
async function isIdle(pid: number): Promise<boolean> {
  const { success, stdout } = await new Deno.Command("sh", { args: ["-c", `cat /proc/${pid}/task/*/stat`] }).output();
  return success && !new TextDecoder().decode(stdout).includes(") R ");
}

Deno.test("An unsecured registry works by default, and withstands cross-site requests and hostile schemas", async (t) => {
  // If this fails, the port is busy anyway.
  using _busy = await Promise.try(() => Deno.listen({ hostname: "127.0.0.1", port: 8081 })).catch(() => null);
  await using broker = await startServed({ workers: 2, flags: ["--node-id=0", "--registry-host=schemas.example"] });
  const { registryUrl: url } = broker;
  const rest = Rest.at(url);
  await checkRegistry(url);

  await t.step("cross-site requests and unknown Host headers are rejected", async () => {
    await Rest.at(url, { origin: "http://evil.example" }).refuses(403, "DELETE /subjects/AVRO");
    await Rest.at(url, { "sec-fetch-site": "same-site" }).refuses(403, "GET /subjects");
    await Rest.at(url, { "content-type": "text/plain" }).refuses(415, "POST /subjects/a/versions", submitted('"int"'));
    // A page whose host name was pointed here is of the same origin.
    await Rest.at(url, { origin: url }).refuses(403, "DELETE /subjects/AVRO");
    await Rest.at(url, { "sec-fetch-site": "same-origin" }).refuses(403, "GET /subjects");
    for (const host of ["schemas.example", "localhost", "host.docker.internal:8081", "host.containers.internal"]) {
      assert.equal(await statusWithHost(await connect(url), host), 200);
    }
    for (const host of ["evil.example", "evil", "evil.local", "evil.internal", "evil.svc"]) {
      assert.equal(await statusWithHost(await connect(url), host), 403);
    }
  });

  await t.step("an oversized request gets 413, and large responses release their memory", async () => {
    const ofSize = (bytes: number) => submitted("message A {}".padEnd(bytes - 37), { schemaType: "PROTOBUF" });
    await rest.ok("POST /subjects/a/versions", ofSize(MAX_REQUEST_BYTES));
    using client = Deno.createHttpClient({});
    await Rest.at(url, {}, client).refuses(413, "POST /subjects/a/versions", ofSize(MAX_REQUEST_BYTES + 1));
    const id = await rest.register("large", { ...record("A"), doc: "x".repeat(2_000_000) });
    for (let count = 0; count < 40; count++) await rest.ok(`GET /schemas/ids/${id}`);
  });

  await t.step("600 concurrent connections are all answered", async () => {
    const sockets: Deno.Conn[] = [];
    while (sockets.length < 600) sockets.push(await connect(url));
    for (const status of await Promise.all(sockets.map((one) => statusWithHost(one, "localhost")))) {
      assert.equal(status, 200);
    }
  });

  await t.step("the log names the client that reaches a limit", async () => {
    const symbols = Array.from({ length: 100_001 }, (_, at) => `a${at}`);
    await rest.refuses(42201, "POST /subjects/b/versions", submitted({ type: "enum", name: "E", symbols }), /parts/);
    for (const bound of ["registry requests", "the size of a schema"]) {
      const isLogged = () => new RegExp(`reached a limit.*the bound on ${bound}.*127.0.0.1`).test(broker.logs());
      await until(isLogged, `the bound on ${bound}`);
    }
  });

  await t.step("an endless compatibility check fails after 6 s, and the registry keeps serving", async () => {
    await rest.register("slow", { const: `${"a".repeat(60)}!` }, { schemaType: "JSON" });
    const endless = submitted({ pattern: "^(a+)+\\1$" }, { schemaType: "JSON" });
    await Promise.all([
      rest.refuses(42201, "POST /subjects/slow/versions", endless, /more than 6 s/),
      broker.admin("schemas list"),
    ]);
    await rest.register("after", '"int"');
    if (Deno.build.os === "linux") await until(() => isIdle(broker.pid()), "the comparison to stop");
  });
  assert.doesNotMatch(broker.logs(), /unexpected failure/);
});

Deno.test("An unsecured registry beyond loopback answers to the names of containers and Services", async () => {
  await using broker = await startServed({ flags: ["--node-id=0", "--registry-listen=0.0.0.0:0"] });
  const statusOf = async (host: string) => await statusWithHost(await connect(broker.registryUrl), host);
  for (const host of ["kafka:8081", "kaas-bootstrap.kaas.svc", "host.docker.internal"]) {
    assert.equal(await statusOf(host), 200);
  }
  for (const host of ["evil.example", "svc.evil.example"]) assert.equal(await statusOf(host), 403);
});

Deno.test("A secured registry uses TLS, authenticates Kafka users, checks ACLs per subject, and audits", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(temporaryFolder()).path;
  await adminText(`certificates create ${folder}`);
  await Deno.writeTextFile(`${folder}/password`, "old-cheddar");
  const settings = {
    "ssl.keystore.location": `${folder}/broker.pem`,
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "authorizer.class.name": "StandardAuthorizer",
    "super.users": "User:admin;User:ANONYMOUS",
    "audit.log.level": "changes",
  };
  const start = async (nodeId: number, flag: string) =>
    stack.use(
      await startServed({
        dataFolder: `${folder}/data`,
        settings,
        flags: [`--node-id=${nodeId}`, `--listen=SASL_SSL=0.0.0.0:${freePort()}`, flag],
      }),
    );
  const first = await start(0, "--registry-listen=none");
  assert.equal(first.registryUrl, "");
  for (const user of ["admin", "alice"]) await first.admin(`users create ${user} --password-file ${folder}/password`);
  await first.admin("acls allow alice --topic orders --write");
  await first.admin("acls allow alice --topic prices --read");
  await first.admin("acls allow alice --topic mine --operation AlterConfigs");
  // At most one of these owns the registry.
  const brokers = [await start(1, "--container"), await start(2, "--registry-listen=0.0.0.0:0")];
  const client = stack.use(Deno.createHttpClient({ caCerts: [await Deno.readTextFile(`${folder}/ca.crt`)] }));
  for (const { registryUrl } of brokers) {
    assert.match(registryUrl, /^https:/);
    const [root, alice, stranger] = ["admin:old-cheddar", "alice:old-cheddar", "alice:guess"]
      .map((login) => Rest.at(registryUrl, { authorization: `Basic ${btoa(login)}` }, client));
    for (const one of [stranger, Rest.at(registryUrl, {}, client)]) await one.refuses(401, "GET /subjects");
    const { id, guid } = await root.ok("POST /subjects/salaries-value/versions", submitted(record("Salary")));
    await root.ok("PUT /config/orders-key", { alias: "salaries-value" });
    await alice.ok(`GET /schemas/ids/${await root.register("prices-value", record("Price"))}`);
    await alice.register("orders-value", record("Order"));
    await alice.is("GET /subjects", ["orders-value", "prices-value"]);
    assert.equal((await alice.ok("GET /schemas")).length, 2);
    for (
      const path of [
        `schemas/ids/${id}?subject=orders-value`,
        `schemas/guids/${guid}`,
        "subjects/orders-key/versions/1",
        "config/salaries-value",
      ]
    ) {
      await alice.refuses(40301, `GET /${path}`);
    }
    for (
      const line of [
        "POST /subjects/prices-value/versions",
        "POST /subjects/:.c:orders-value/versions",
        "DELETE /subjects/orders-value",
        "PUT /config/orders-value",
        "PUT /mode",
      ]
    ) {
      await alice.refuses(40301, line, {});
    }
    for (const more of [{ id: 9 }, { references: [{ name: "Salary", subject: "salaries-value", version: 1 }] }]) {
      await alice.refuses(40301, "POST /subjects/orders-value/versions", submitted('"Salary"', more));
    }
    // A visible subject does not reveal the subjects that it refers to, or that refer to it.
    const using = (subject: string) => ({ references: [{ name: subject, subject, version: 1 }] });
    await root.register("prices-key", ["Salary"], using("salaries-value"));
    await root.register("salaries-key", ["Price"], using("prices-value"));
    await alice.is("GET /subjects/prices-value/versions/1/referencedby", []);
    await alice.refuses(40301, "GET /subjects/prices-key/versions/1?format=resolved");
    await alice.refuses(40301, "POST /compatibility/subjects/prices-key/versions", submitted(record("Salary")));
    await alice.refuses(40301, "POST /subjects/orders/versions", submitted('"Salary"', using("prices-key")));
    for (const query of ["", "?permanent=true"]) await root.ok(`DELETE /subjects/prices-key${query}`);
    await alice.ok("PUT /config/mine-value", { alias: "orders-value" });
    await alice.refuses(40301, "PUT /config/mine-value", { alias: "prices-value" });
  }
  // A lookup that a broker knows needs the right each time.
  const alices = brokers.map(({ registryUrl }) =>
    Rest.at(registryUrl, { authorization: `Basic ${btoa("alice:old-cheddar")}` }, client)
  );
  const path = `/schemas/ids/${(await alices[0].ok("GET /subjects/prices-value/versions/1")).id}`;
  for (const alice of alices) await alice.ok(`GET ${path}`);
  await first.admin("acls deny alice --topic prices --operation Describe");
  for (const alice of alices) await until(async () => (await alice.call(`GET ${path}`)).status === 403, "the denial");
  for (
    const line of [/schema registered.*User:alice.*orders-value/, /access denied.*User:alice.*SchemaRegistry.*salaries/]
  ) {
    await until(() => [first, ...brokers].some((one) => line.test(one.logs())), `${line}`);
  }
});

Deno.test("In a container, the registry is off or loopback-only if the public listener requires mutual TLS", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(temporaryFolder()).path;
  await adminText(`certificates create ${folder}`);
  const settings = {
    "ssl.keystore.location": `${folder}/broker.pem`,
    "ssl.truststore.location": `${folder}/ca.crt`,
    "ssl.client.auth": "required",
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
  };
  const urlWith = async (...more: string[]) => {
    const flags = ["--node-id=0", "--container", `--listen=SSL=0.0.0.0:${freePort()}`, ...more];
    await using broker = await startServed({ settings, flags });
    return broker.registryUrl;
  };
  assert.equal(await urlWith(), "");
  assert.match(await urlWith(`--listen=SASL_PLAINTEXT=127.0.0.1:${freePort()}`), /127\.0\.0\.1/);
});

Deno.test("registry.anonymous.enable admits requests without credentials, with the host check and ACLs", async () => {
  const settings = {
    "registry.anonymous.enable": "true",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "listener.security.protocol.map": "OPEN:PLAINTEXT,SECURED:SASL_PLAINTEXT",
  };
  const flags = ["OPEN", "SECURED"].map((name) => `--listen=${name}=127.0.0.1:${freePort()}`);
  await using broker = await startServed({ settings, flags });
  const { registryUrl: url } = broker;
  await Rest.at(url).is("GET /subjects", []);
  await Rest.at(url).refuses(40301, "POST /subjects/a/versions", submitted('"int"'));
  await Rest.at(url, { authorization: `Basic ${btoa("ann:guess")}` }).refuses(401, "GET /subjects");
  assert.equal(await statusWithHost(await connect(url), "evil.example"), 403);
});
