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
    const line of [
      "users delete ann",
      "acls remove ann --on-cluster",
      "acls deny * --on-cluster --operation Alter",
      "acls deny * --on-cluster --describe --yes",
      "acls deny ann --on-cluster --operation All --host 127.0.0.1",
    ]
  ) {
    assert.match((await asAnn(line)).err, /lock you out/, line);
  }
  const { body: token } = await broker.call("login", {}, { authorization: `Basic ${btoa("ann:secret")}` });
  assert.match((await broker.call("deleteUser", { user: "ann" }, { "kaas-token": token })).body.error, /lock you out/);

  assert.equal((await asAnn("acls deny ann --on-cluster --operation All --host 192.0.2.1")).code, 0);

  assert.equal((await asAnn("acls allow bob --on-cluster --operation Alter")).code, 0);
  assert.match((await asAnn("users delete ann")).err, /You could not undo this. bob could.*use --yes/s);
  assert.equal((await asAnn("users delete ann --yes")).code, 0);
  const { err } = await tryAdmin(`users create ann --password-file ${password}`, broker);
  assert.match(err, /ann gets the ACLs that this name has already:.*User:ann +Allow +cluster/s);

  await broker.admin("users create carl --password-file " + password);
  await broker.admin("acls allow carl --on-cluster --operation AlterConfigs");
  const asCarl = (value) =>
    tryAdmin(
      `configs alter --all-brokers --set log.retention.ms=${value} --username carl --login-password-file ${password}`,
      { port },
    );
  assert.match((await asCarl("7")).err, /topics that you may not describe, records older than 7 milli.*use --yes/s);
  assert.equal((await asCarl("30d")).code, 0);
});
