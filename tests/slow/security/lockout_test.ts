/** Nobody locks out the last administrator, with a command or in the console. */

import assert from "node:assert/strict";
import { startServed } from "../../clients/console/served.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("The last administrator keeps their user and their permission", async () => {
  using folder = temporaryFolder();
  const port = freePort();
  await using broker = await startServed({
    flags: ["--listen", `SASL_PLAINTEXT=127.0.0.1:${port}`],
    settings: {
      "sasl.enabled.mechanisms": "SCRAM-SHA-512",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS;User:gone",
    },
  });
  const password = `${folder.path}/password`;
  await Deno.writeTextFile(password, "secret");
  for (const user of ["ann", "bob"]) await broker.admin(`users create ${user} --password-file ${password}`);
  await broker.admin("acls allow ann --on-cluster --operation All");
  const asAnn = (line) => tryAdmin(`${line} --username ann --login-password-file ${password}`, { port });
  for (
    const line of ["users delete ann", "acls remove ann --on-cluster", "acls deny * --on-cluster --operation Alter"]
  ) {
    assert.match((await asAnn(line)).err, /lock out the last administrator/, line);
  }
  const { body: token } = await broker.call("login", {}, { authorization: `Basic ${btoa("ann:secret")}` });
  assert.match((await broker.call("deleteUser", { user: "ann" }, { "kaas-token": token })).body.error, /lock out/);

  assert.equal((await asAnn("acls allow bob --on-cluster --operation Alter")).code, 0);
  assert.equal((await asAnn("users delete ann")).code, 0);
});
