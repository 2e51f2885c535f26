/** From nothing, or from a compose file, to a closed broker. */

import assert from "node:assert/strict";
import { tool } from "../../support/clients/kafka_tools.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { until } from "../../support/processes/broker_process.ts";
import { brokerCommand, start } from "../../support/processes/broker_task.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { getsIn } from "../../support/security/sasl_steps.ts";
import { PASSWORD, securityTest } from "../../support/security/secured_broker.ts";

async function started(flags: string[], environment: Record<string, string> = {}) {
  const broker = await start(brokerCommand(...flags, "--set=log.dir.ballast.bytes=65536"), environment);
  const line = JSON.parse(/^.*broker started.*$/m.exec(broker.output)![0]);
  const ended = broker.ended();
  return { line, output: broker.output, [Symbol.asyncDispose]: async () => void await (broker.child.kill(), ended) };
}

securityTest("--secure enables TLS, SASL and ACLs, and users create writes a working client config", async (pki) => {
  const data = pki.path("data");
  const port = freePort();
  const alice = pki.path("alice.properties");
  const admin = `${data}/__cluster/secure/admin.properties`;
  const as = (file: string, line: string) =>
    run([...line.split(" "), "--command-config", file], { nextStopSignal: () => new Promise(() => {}) });
  const flags = ["--data", data, "--listen", `localhost:${port}`];
  {
    await using broker = await started(["--secure", ...flags]);
    assert.equal(broker.line.clientFile, admin);
    assert.ok(!broker.output.includes(/password="(\w+)"/.exec(Deno.readTextFileSync(admin))![1]));
    assert.equal(
      (await as(admin, `admin users create alice --produce orders --consume orders --client-file ${alice}`)).err,
      "",
    );
    for (const file of [admin, alice, `${data}/__cluster/secure/ca.pem`]) {
      assert.equal(Deno.statSync(file).mode! & 0o777, 0o600);
    }
    assert.equal((await as(alice, `produce orders ${pki.write("input", "hello\n")}`)).code, 0);
    assert.equal((await as(alice, "consume orders --group alice")).out, "hello\n");
    assert.equal(
      (await tool("kafka-topics", ["--bootstrap-server", `localhost:${port}`, "--command-config", alice, "--list"]))
        .trim(),
      "orders",
    );
    for (const line of ["admin topics create other", "admin users list", "consume orders --group alice2"]) {
      assert.match((await as(alice, line)).err, /kaas acls allow/, line);
    }
    assert.match((await as(admin, `admin users create bob --client-file ${alice}`)).err, /cannot create/);
    assert.ok(!await getsIn(RawClient.connectTls({ port, caCerts: [pki.read("data/__cluster/secure/ca.crt")] })));
  }
  await assert.rejects(started(flags), /was set up with --secure/);
  assert.equal((await run(["admin", "users", "delete", "admin", "--data", data])).err, "");
  await using _again = await started(flags, { KAAS_SECURE: "true" });
  assert.equal((await as(alice, "consume orders")).out, "hello\n");
  assert.match(
    (await as(admin, "admin users list")).err,
    /cannot authenticate/,
    "a deleted administrator stays deleted",
  );
}, "kafka-tools");

securityTest(
  "users create --client-format librdkafka writes a file with which kcat reaches a --secure broker",
  async (pki) => {
    const data = pki.path("data");
    await using _broker = await started(["--secure", "--data", data, "--listen", `localhost:${freePort()}`]);
    const admin = ["--command-config", `${data}/__cluster/secure/admin.properties`];
    const create = (user: string, ...flags: string[]) =>
      run(["users", "create", user, "--client-format", "librdkafka", ...flags, ...admin]);
    const file = pki.path("alice.conf");
    const password = ["--password-file", pki.write("password", 'a #b="\\é')];
    assert.equal(
      (await create("alice", "--produce", "t", "--consume", "t", "--client-file", file, ...password)).err,
      "",
    );
    assert.equal(Deno.statSync(file).mode! & 0o777, 0o600);
    const kcat = (...flags: string[]) => pki.run(clientCommand("kcat")![0], "-F", file, "-t", "t", ...flags);
    kcat("-P", "-l", pki.write("input", "hello\n"));
    assert.match(kcat("-C", "-e", "-q"), /^hello$/m);

    assert.equal((await create("bob")).code, 2);
    const spaced = ["--password-file", pki.write("spaced", "a\tb")];
    assert.match((await create("bob", "--client-file", pki.path("bob.conf"), ...spaced)).err, /password cannot have/);
    pki.write("bob.conf.ca.crt", "taken");
    assert.match((await create("bob", "--client-file", pki.path("bob.conf"))).err, /cannot create .*ca.crt/);
    assert.throws(() => Deno.statSync(pki.path("bob.conf")), Deno.errors.NotFound);
  },
  "kcat",
);

securityTest(
  "A --secure broker cannot join an open cluster, and health names a broker that lacks the client's listener",
  async (pki) => {
    const address = `localhost:${freePort()}`;
    const other = `localhost:${freePort()}`;
    const data = ["--data", pki.path("data")];
    await using _open = await started([...data, "--listen", address]);
    await assert.rejects(
      started([...data, "--listen", other, "--secure"]),
      /broker 0 serves .* without authentication/,
    );
    // This start also shows that the refusal has left the data folder open.
    await using _apart = await started([
      ...data,
      `--set=listeners=OTHER://${other}`,
      "--set=listener.security.protocol.map=OTHER:PLAINTEXT",
    ]);
    const cause = `broker 1 is not advertised on this listener; it has OTHER://${other}`;
    await until(async () => (await run(["health", "-b", address])).out.includes(cause), cause);
  },
);

securityTest("A secured compose file for Bitnami's image gives a secured broker", async (pki) => {
  const port = freePort();
  await using broker = await started(["--container", "--data", pki.path("data")], {
    KAFKA_CFG_LISTENERS: `EXTERNAL://localhost:${port}`,
    KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: "EXTERNAL:SASL_PLAINTEXT",
    KAFKA_CFG_AUTHORIZER_CLASS_NAME: "kafka.security.authorizer.AclAuthorizer",
    KAFKA_CFG_SUPER_USERS: "User:root",
    KAFKA_CFG_LOG_RETENTION_HOURS: "-1",
    KAFKA_CLIENT_USERS: "app,root",
    KAFKA_CLIENT_PASSWORDS: `secret,${PASSWORD}`,
  });
  assert.equal(broker.line.variablesNotUsed, undefined);
  assert.ok(!await getsIn(RawClient.connect(port)));
  for (const mechanism of ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] as const) {
    for (const password of ["secret", PASSWORD]) {
      assert.equal(await getsIn(RawClient.connect(port), { mechanism, user: "app", password }), password === "secret");
    }
  }
  const file = pki.write(
    "client",
    [
      ...[
        `bootstrap.servers=localhost:${port}`,
        "security.protocol=SASL_PLAINTEXT",
        'sasl.jaas.config=M required username="${env:U}" password="${env:P}";',
      ],
      ...[
        "config.providers=env",
        "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
      ],
    ].join("\n"),
  );
  const as = (U: string, P: string, line: string) =>
    run(["admin", ...line.split(" ")], { environment: { KAAS_CLIENT_CONFIG: file, U, P } });
  assert.match((await as("app", "secret", "topics create t")).err, /needs the permission Create/);
  await as("root", PASSWORD, "topics create t");
  assert.match((await as("root", PASSWORD, "configs describe --topic t --all")).out, /\sretention.ms +-1/);
});
