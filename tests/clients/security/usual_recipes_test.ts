/** Certificates and TLS settings that have served Kafka for years. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createPrivateKey } from "node:crypto";
import { connectToBroker } from "../../../lib/network/client/broker_tls.ts";
import { toPem } from "../../../lib/security/tls/der.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { kaasCommand, until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { succeeds } from "../../support/processes/programs.ts";
import { Pki } from "../../support/security/pki.ts";
import { SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

async function healthOverTls(pki: Pki, port: number): Promise<string> {
  using client = Deno.createHttpClient({ caCerts: [pki.read("ca.crt")] });
  return await (await fetch(`https://localhost:${port}/metrics`, { client })).text();
}

/** Writes a key with the public numbers of `owner` and the private ones of `thief`. openssl compares only the former. */
function forgedKey(pki: Pki, owner: string, thief: string): string {
  const [{ n, x, y }, own] = [owner, thief].map((name) =>
    createPrivateKey(pki.read(`${name}.key`)).export({ format: "jwk" })
  );
  const der = createPrivateKey(pki.read(`${thief}.key`)).export({ type: "pkcs8", format: "der" });
  for (const [theirs, ours] of n ? [[n, own.n]] : [[x, own.x], [y, own.y]]) {
    Buffer.from(theirs, "base64url").copy(der, der.indexOf(Buffer.from(ours, "base64url")));
  }
  pki.write("forged.key", toPem("PRIVATE KEY", der));
  return "forged";
}

securityTest(
  "X.509 v1 certificates are accepted, but only from peers that have the private key",
  async (pki, t) => {
    pki.issueVersion1("old", { subject: "/CN=localhost", key: "rsa:2048" });
    pki.issueVersion1("curve");
    pki.issue("thief", { key: "rsa:2048" });
    await using broker = await SecuredBroker.start(pki, ["OLD:SSL", "NEW:SSL"], {
      "ssl.client.auth": "required",
      "inter.broker.listener.name": "OLD",
      "listener.name.old.ssl.keystore.location": pki.path("old.pem"),
    });
    await using stack = new AsyncDisposableStack();
    const go = stack.adopt(ClientProcess.start("franz-go", "")!, (client) => client.close());
    const visit = (route: string[], name: string, key = name, tls12 = false) => {
      const login = {
        bootstrap: route.map((one) => broker.address(one)).join(),
        cert: pki.path(`${name}.crt`),
        key: pki.path(`${key}.key`),
        tls12,
      };
      return go.start<{ served: boolean; resumed: boolean }>("visit", { login }).result;
    };

    await t.step("serve a broker and its clients", async () => {
      const settings = [
        "security.protocol=ssl",
        "ssl.endpoint.identification.algorithm=none",
        `ssl.ca.location=${pki.path("ca.crt")}`,
        `ssl.certificate.location=${pki.path("old.crt")}`,
        `ssl.key.location=${pki.path("old.key")}`,
      ];
      const { success, stderr } = await kcat(broker.address("OLD"), [
        "-L",
        "-m",
        "60",
        ...settings.flatMap((one) => ["-X", one]),
      ]);
      assert.ok(success, stderr);
      for (const listener of ["OLD", "NEW"]) {
        const line = `admin topics list -b localhost:${broker.ports[listener]} --tls-ca ${
          pki.path("ca.crt")
        } --tls-cert ${pki.path("old.pem")}`;
        assert.equal((await run(line.split(" "))).err, "");
      }
    });
    for (const [name, thief] of [["old", "thief"], ["curve", "alice"]]) {
      for (const version of ["tls1_2", "tls1_3"]) {
        await t.step(`a client needs the key of ${name}.crt in ${version}, also for a session ticket`, async () => {
          const tls12 = version === "tls1_2";
          for (const route of [["OLD", "OLD"], ["NEW", "NEW"]]) {
            assert.deepEqual(await visit(route, name, name, tls12), { served: true, resumed: true });
            assert.deepEqual(await visit(route, name, thief, tls12), { served: false, resumed: false });
          }
        });
        await t.step(`a server needs the key of ${name}.crt in ${version}`, async () => {
          for (const key of [name, forgedKey(pki, name, thief)]) {
            const port = freePort();
            const args = `s_server -www -${version} -accept 127.0.0.1:${port} -cert ${name}.crt -key ${key}.key`;
            const options = { args: args.split(" "), cwd: pki.folder, stdout: "null", stderr: "null" } as const;
            await using _server = new Deno.Command("openssl", options).spawn();
            await until(() => Deno.connect({ port }).then((one) => (one.close(), true), () => false), "openssl");
            const connecting = connectToBroker("127.0.0.1", port, [], new AbortController().signal);
            if (key === name) (await connecting).socket.close();
            else await assert.rejects(connecting, /unable to verify the first certificate/);
          }
        });
      }
    }
  },
  "franz-go",
  "kcat",
);

securityTest("TLS works with legacy and hardened settings, and common kinds of certificates", async (pki, t) => {
  pki.issue("rsa", { key: "rsa:2048" });
  pki.issue("named", { subject: "/CN=localhost", extensions: ["basicConstraints=CA:FALSE"] });
  pki.issue("client", { subject: "/CN=localhost", extensions: ["extendedKeyUsage=clientAuth"] });
  for (const name of ["own", "twin"]) {
    pki.openssl(
      `req -x509 -newkey rsa:2048 -nodes -subj /CN=own -addext subjectAltName=DNS:localhost -keyout ${name}.key -out ${name}.crt`,
    );
  }
  pki.write("own.pem", pki.read("own.crt") + pki.read("own.key"));
  const names = ["rsa", "own", "named", "client"];
  const https = freePort();
  const web = freePort();
  await using broker = await SecuredBroker.start(pki, names.map((name) => `${name.toUpperCase()}:SSL`), {
    ...Object.fromEntries(
      names.map((name) => [`listener.name.${name}.ssl.keystore.location`, pki.path(`${name}.pem`)]),
    ),
    "listener.name.rsa.ssl.cipher.suites":
      "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "listener.name.named.ssl.enabled.protocols": "TLSv1.2,TLSv1.1,TLSv1",
    "health.listen": "127.0.0.1:0",
    "health.ssl.port": `${https}`,
    "console.listen": `0.0.0.0:${web}`,
  });
  const errorOf = async (listener: string, trusted: string, host = "localhost", ...more: string[]) =>
    (await run([
      "admin",
      "topics",
      "list",
      "-b",
      `${host}:${broker.ports[listener]}`,
      "--tls-ca",
      pki.path(trusted),
      ...more,
    ])).err;

  await t.step("ssl.cipher.suites selects the TLS version, and suites without effect are logged", async () => {
    const trust = ["-X", "security.protocol=ssl", "-X", `ssl.ca.location=${pki.path("ca.crt")}`];
    assert.ok((await kcat(`localhost:${broker.ports.RSA}`, ["-L", "-m", "60", ...trust])).success);
    await broker.logged(/cannot influence.*"suites":"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"/);
  });
  await t.step("the console and the health port apply the listener's TLS versions and cipher suites", async () => {
    await broker.logged(/broker started/);
    assert.match(await healthOverTls(pki, https), /kaas_session_valid 1/);
    for (const port of [https, web]) {
      const answers = (flags: string) =>
        succeeds(
          "sh",
          "-c",
          `printf 'PUT / HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n' | openssl s_client -quiet ${flags} -connect 127.0.0.1:${port} | grep HTTP`,
        );
      assert.deepEqual(["-tls1_2", "-tls1_3", "-cipher ECDHE-RSA-CHACHA20-POLY1305"].map(answers), [
        true,
        false,
        false,
      ]);
    }
  });
  await t.step("commands accept self-signed, CN-only and directly trusted server certificates", async () => {
    assert.deepEqual(
      [await errorOf("OWN", "own.crt"), await errorOf("NAMED", "ca.crt"), await errorOf("RSA", "rsa.crt")],
      ["", "", ""],
    );
  });
  await t.step("with host name verification disabled, commands trust no public CA", () => {
    const file = pki.write("any-host.properties", "ssl.endpoint.identification.algorithm=");
    // The runtime adds DENO_CERT to the public CAs.
    const connects = (trusted: string) =>
      succeeds(
        "env",
        `DENO_CERT=${pki.path("ca.crt")}`,
        ...kaasCommand().slice(0, -1),
        ...`admin topics list -b ${broker.address("RSA")} --command-config ${file} --tls-ca ${pki.path(trusted)}`.split(
          " ",
        ),
      );
    assert.deepEqual(["ca.crt", "own.crt"].map(connects), [true, false]);
  });
  await t.step("--tls without --tls-ca trusts public CAs, under the shipped Deno permissions", async () => {
    const [program, ...flags] = kaasCommand().slice(0, -1);
    const args = [...flags, "topics", "list", "-b", broker.address("RSA"), "--tls"];
    const asPublic = await new Deno.Command(program, { args, env: { DENO_CERT: pki.path("ca.crt") } }).output();
    assert.equal(asPublic.code, 0, new TextDecoder().decode(asPublic.stderr));
    const asPrivate = await new Deno.Command(program, { args }).output();
    assert.match(new TextDecoder().decode(asPrivate.stderr), /give the certificate of CN=ca with --tls-ca/);
  });
  await t.step("commands reject wrong certificates and protocols, and say what to change", async () => {
    const only13 = pki.write("client.properties", "ssl.enabled.protocols=TLSv1.3");
    const refusals = [
      [await errorOf("OWN", "twin.crt"), /not from a trusted CA.*--tls-ca/],
      [await errorOf("NAMED", "own.crt"), /give the certificate of CN=ca with --tls-ca/],
      [await errorOf("NAMED", "ca.crt", "127.0.0.1"), /is for localhost; use .*subjectAltName=IP:127.0.0.1/],
      [await errorOf("CLIENT", "ca.crt"), /is not for servers/],
      [await errorOf("NAMED", "ca.crt", "localhost", "--command-config", only13), /check .*ssl.enabled.protocols/],
    ] as const;
    for (const [error, advice] of refusals) assert.ok(advice.test(error) && !/running/.test(error), error);
    assert.match(await errorOf("PLAINTEXT", "ca.crt"), /does it use TLS/);
  });
}, "kcat");
