/** The console of two brokers with TLS, SCRAM and ACLs. */

import assert from "node:assert/strict";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { browserTest, type Tab } from "./browser.ts";
import { orders, type Served, startServed } from "./served.ts";

const twice = (password) => ({ Password: password, "Password again": password });
const PASSWORD = "öld:chéddar";

/** The open listener stays, for the test's own use. */
function startSecured(folder: string, settings: Record<string, string>, ...flags: string[]) {
  return startServed({
    dataFolder: `${folder}/data`,
    flags: ["--listen", `SASL_SSL=127.0.0.1:${freePort()}`, ...flags],
    settings: {
      "inter.broker.listener.name": "SASL_SSL",
      "ssl.keystore.location": `${folder}/broker.pem`,
      "ssl.truststore.location": `${folder}/ca.crt`,
      "sasl.enabled.mechanisms": "SCRAM-SHA-512",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:admin;User:ANONYMOUS",
      "audit.log.level": "all",
      ...settings,
    },
  });
}

function basic(user: string) {
  return { authorization: `Basic ${new TextEncoder().encode(`${user}:${PASSWORD}`).toBase64()}` };
}

async function sessionOf(broker: Served, user: string) {
  return { "kaas-token": (await broker.call("login", {}, basic(user))).body };
}

async function administrator(tab: Tab, broker: Served) {
  await tab.submit({ User: "admin", Password: "wrong" });
  await tab.sees("not valid");
  await tab.inspect("login");
  await tab.submit({ Password: PASSWORD });
  await tab.go("Access");
  await tab.act("Create user", { Name: "alice", ...twice("first") });
  await tab.act("Create user", { Name: "bob ", ...twice("first") }, /ends with a space/);
  await tab.act("Create user", { Name: "team:dave", ...twice(PASSWORD) });
  await tab.act("Add ACL", { Permission: "deny", User: "alice", Name: "ord*" }, /wildcard only on its own/);
  await tab.act("Grant a role", { User: "bob", "Topics to read": ",", Groups: "g" }, /name is empty/);
  await tab.act("Set password of alice", twice(PASSWORD));
  await tab.act("Add ACL", { User: "alice", Operation: "write", Name: "ord", Pattern: "prefix" });
  await tab.submit({ User: "alice", Operation: "write", Name: "orders" });
  await tab.sees("Allowed Allow User:alice Write on topic prefix ord");
  await tab.act("Set quota", { User: "User:bob", Limit: "2MiB" });
  await tab.sees("user bobproducer_byte_rate2 MiB/s", "tr");
  await tab.inspect("access");
  await tab.act("Delete producer_byte_rate of user bob");
  await tab.sees("No quotas");
  await tab.page.locator("tr", { hasText: "with prefix ord" }).getByRole("button").click();
  await tab.confirm();
  await tab.submit({});
  await tab.sees("Denied no ACL allows it");
  await tab.go("Topics", "salaries", "ACLs");
  await tab.act("Grant a role", { User: "bob", Groups: "pay*" });
  await tab.act("Grant a role", {
    User: "carl",
    Role: "Producer",
    "Topics to write": "sal*",
    "Transactional IDs": "t",
  });
  await tab.act("Grant a role", {
    User: "dora",
    Role: "Streams application",
    "Topics to write": "a, b",
    "Application ID": "app",
  });
  await tab.sees(/bob.*carl.*prefix sal.*dora/, "tbody");
  assert.equal(await tab.page.locator("tbody tr").count(), 3);
  await tab.inspect("topic-acls");
  await broker.admin("acls test bob --topic salaries --group payroll --read");
  await broker.admin("acls test carl --topic salaries --transactional-id t --write");
  await broker.admin("acls test dora --topic salaries --topic app-x-changelog --group app --read");
  await broker.admin("acls test dora --topic b --topic app-x-changelog --transactional-id app-1 --write");

  const token = await tab.page.evaluate<string>("localStorage['kaas.token']");
  await tab.go("Cluster");
  await Promise.all([tab.page.waitForEvent("load"), tab.button("Log out admin").click()]);
  await tab.sees("Log in to kaas");
  assert.equal((await broker.call("topics", {}, { "kaas-token": token })).status, 401);
}

async function fewRights(tab: Tab, broker: Served) {
  assert.equal(await tab.page.evaluate("document.activeElement.name"), "user");
  await tab.submit({ User: "team:dave", Password: PASSWORD });
  await Promise.all([tab.page.waitForEvent("load"), tab.button("Log out team:dave").click()]);
  await tab.submit({ User: "alice", Password: PASSWORD });
  await tab.sees(/Topics1Partitions4/);
  assert.doesNotMatch((await tab.page.textContent("body"))!, /salaries|Drain|Rebalance|Access/);
  await tab.go("Topics", "orders");
  await tab.sees("20 messages");
  assert.doesNotMatch((await tab.page.textContent("main"))!, /Produce|Delete/);
  await tab.go("Groups");
  await tab.sees("No groups");
  await tab.go("Topics");
  await tab.sees("orders", "tr");
  assert.equal(await tab.button("Create topic").count(), 0);
  assert.doesNotMatch(broker.logs(), /access denied/, "looking around is no offence");
  const alice = await sessionOf(broker, "alice");
  for (const name of ["cluster", "topics", "groups", "volume"]) {
    assert.doesNotMatch(JSON.stringify(await broker.call(name, {}, alice)), /salaries|payroll|path|error/);
  }
}

async function fromElsewhere(folder: string, broker: Served) {
  const call = async (localAddress: string, name: string, headers: object) => {
    using client = Deno.createHttpClient({ caCerts: [Deno.readTextFileSync(`${folder}/ca.crt`)], localAddress });
    const request = { client, method: "POST", body: "{}", headers: { "content-type": "application/json", ...headers } };
    return await (await fetch(`https://localhost:${new URL(broker.url).port}/api/${name}`, request)).json();
  };
  await broker.admin("acls deny alice --topic orders --operation All --host 127.0.0.2");
  const alice = { "kaas-token": await call("127.0.0.1", "login", basic("alice")) };
  assert.equal((await call("127.0.0.1", "topics", alice)).length, 1);
  assert.deepEqual(await call("127.0.0.2", "topics", alice), []);
  await adminText(`certificates create ${folder}/renewed`);
  for (const file of ["ca.crt", "broker.pem"]) await Deno.rename(`${folder}/renewed/${file}`, `${folder}/${file}`);
  await until(() => call("127.0.0.1", "topics", alice).then(Array.isArray, () => false), "the new certificate");
}

browserTest("The console of secured brokers requires a login, and enforces ACLs", async (tab, t) => {
  using temporary = temporaryFolder();
  const folder = temporary.path;
  await adminText(`certificates create ${folder}`);
  await Deno.writeTextFile(`${folder}/password`, PASSWORD);
  await using broker = await startSecured(folder, {}, "--node-id", "0");
  await using other = await startSecured(folder, {}, "--node-id", "1", "--console-listen", "0.0.0.0:0");
  await broker.admin(`users create admin --password-file ${folder}/password`);
  await broker.admin("acls allow alice --topic orders --read");
  await broker.admin("topics create orders salaries --partitions 4");
  await broker.admin("groups reset-offsets payroll --topic salaries --to-earliest --execute");
  await broker.write("orders", orders(0, 20));
  assert.equal((await broker.call("topics")).status, 401);
  await tab.page.goto(broker.url);

  await t.step("an administrator manages users and ACLs", () => administrator(tab, broker));
  await t.step("a user sees and does only what the ACLs allow", () => fewRights(tab, broker));
  await t.step("on a network it uses HTTPS, and ACLs see the browser's address", () => fromElsewhere(folder, other));
  await t.step("after a change of the password, the page says why it asks for a login", async () => {
    await Deno.writeTextFile(`${folder}/password`, "gouda");
    await broker.admin(`users set-password alice --password-file ${folder}/password`);
    await tab.sees(/Your session has ended.*when your password changes/);
    await tab.submit({ User: "alice", Password: "gouda" });
    await tab.sees("orders", "tr");
  });
  await t.step("a deleted user is logged out, and changes are audited", async () => {
    const session = await sessionOf(broker, "admin");
    assert.equal((await broker.call("deleteUser", { user: "alice" }, session)).status, 200);
    await tab.page.reload();
    await tab.sees(/Log in to kaas.*when your user is deleted/);
    await broker.call("drain", { nodeId: 1 }, session);
    await until(() => /"drain requested".*"User:admin"/.test(broker.logs()), "the audit trail");
    assert.match(broker.logs(), /"drain requested".*"broker":1/);
    assert.doesNotMatch(broker.logs(), /chéddar|console failed/);
  });
  await t.step("the console is off if the SASL listener also requires client certificates", async () => {
    await using strict = await startSecured(
      folder,
      { "listener.name.sasl_ssl.ssl.client.auth": "required" },
      "--node-id",
      "2",
    );
    assert.equal(strict.url, "");
  });
});
