/** The console with an S3 server, with OAuth over HTTPS, and while the cluster changes. */

import assert from "node:assert/strict";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { startCommand } from "../../support/clients/record_commands.ts";
import { admin, adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { S3Server, s3Tool } from "../../support/processes/s3_server.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { browserTest } from "./browser.ts";
import { orders, startServed } from "./served.ts";

/** Waits until the backups have all that is written. */
async function backedUp(broker) {
  const sinceMs = Date.now();
  await until(async () => {
    const askedMs = Date.now();
    const { ageMs } = (await broker.call("backup")).body;
    return ageMs !== null && askedMs - ageMs > sinceMs + 1000;
  }, "an incremental backup");
}

if (s3Tool("weed") !== null) {
  browserTest("The console restores the latest records and offsets of a topic from S3", async (tab) => {
    await using s3 = await S3Server.start();
    await using broker = await startServed({ environment: s3.environment, settings: { "backup.url": s3.url } });
    await broker.admin("topics create orders --partitions 1");
    await broker.write("orders", orders(0, 1000));
    await tab.page.goto(broker.url);
    await tab.go("Volume");
    await tab.act("Back up now");
    await tab.outcome(/backup \S+ is up to date/);
    await broker.write("orders", orders(1000, 500));
    await broker.admin("groups reset-offsets billing --topic orders --to-offset 1200 --execute");
    await backedUp(broker);
    await broker.admin("topics delete orders --purge --yes");
    await tab.act("Verify");
    await tab.outcome("can be restored");
    await tab.act("Restore a topic", { Topic: "orders" });
    await tab.outcome("Topic orders was restored");
    await tab.inspect("backup");
    const [{ offsets: [{ currentOffset, logEndOffset }] }] = await admin("groups describe billing", broker);
    assert.deepEqual([currentOffset, logEndOffset], [1200, 1500]);
  });
}

browserTest("The console reports damage in an incremental backup", async (tab) => {
  using store = temporaryFolder();
  await using broker = await startServed({ settings: { "backup.url": store.url } });
  await broker.admin("topics create orders --partitions 1");
  await broker.admin("backup run");
  await broker.write("orders", orders(0, 500));
  await backedUp(broker);
  // Opening the page checks the backup. If the damage came first, a new backup could mend it before the click.
  await tab.page.goto(broker.url);
  await tab.go("Volume");
  await tab.sees("holds all but the last");
  const entries = await Array.fromAsync((await import("node:fs/promises")).glob(`${store.path}/**/increments/**`));
  const [largest] = entries.filter((path) => Deno.statSync(path).isFile)
    .sort((a, b) => Deno.statSync(b).size - Deno.statSync(a).size);
  const bytes = Deno.readFileSync(largest);
  Deno.writeFileSync(largest, bytes.fill(0x55, bytes.length >> 1, (bytes.length >> 1) + 16));
  await tab.act("Verify");
  await tab.outcome(/increments.*damaged/s);
});

browserTest("The console takes an OAuth token over HTTPS, and offers only what its user may do", async (tab) => {
  using folder = temporaryFolder();
  await adminText(`certificates create ${folder.path}`);
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  await Deno.writeTextFile(
    `${folder.path}/jwks`,
    JSON.stringify({ keys: [{ ...await exportJWK(publicKey), kid: "k" }] }),
  );
  const tokenFor = (aud) =>
    new SignJWT({ iss: "issuer", aud, sub: "svc" }).setProtectedHeader({ alg: "ES256", kid: "k" })
      .setExpirationTime("1h").sign(privateKey);
  await using broker = await startServed({
    flags: ["--listen", `SASL_SSL=127.0.0.1:${freePort()}`, "--console-listen", "0.0.0.0:0"],
    settings: {
      "ssl.keystore.location": `${folder.path}/broker.pem`,
      "sasl.enabled.mechanisms": "OAUTHBEARER",
      "sasl.oauthbearer.jwks.endpoint.url": `file:${folder.path}/jwks`,
      "sasl.oauthbearer.expected.issuer": "issuer",
      "sasl.oauthbearer.expected.audience": "kafka",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS",
    },
  });
  await broker.admin("topics create orders");
  await broker.admin("groups reset-offsets billing --topic orders --to-earliest --execute");
  await broker.admin("acls allow svc --group billing --topic orders --read");
  await broker.admin("acls allow svc --on-cluster --describe");
  await tab.page.goto(`https://localhost:${new URL(broker.url).port}`);
  await tab.submit({ "Access token": await tokenFor("other") });
  await tab.sees("not valid");
  await tab.submit({ "Access token": await tokenFor("kafka") });
  await tab.go("Groups", "billing");
  await tab.act("Reset offsets");
  assert.equal(await tab.button("Delete billing").count(), 0);
  await tab.go("Volume");
  await tab.sees("The volume has the only copy");
});

browserTest("A search and Live miss nothing when the leader is killed", async (tab) => {
  const settings = { "broker.session.timeout.ms": "6000" };
  await using first = await startServed({ settings, flags: ["--node-id", "0"] });
  await using second = await startServed({ settings, dataFolder: first.dataFolder, flags: ["--node-id", "1"] });
  await first.admin("topics create orders --partitions 4");
  await first.write("orders", orders(0, 140));
  const live = await tab.page.context().newPage();
  await live.goto(`${first.url}/#/topics/orders?from=live&filter=order`);
  await live.waitForResponse(/api\/search/);
  await tab.page.goto(`${first.url}/#/topics/orders?from=oldest`);
  await tab.sees("50 messages");
  await first.write("orders", orders(140, 60));
  await second.kill();
  for (const count of [100, 140]) {
    await tab.page.locator("button[aria-disabled=false]", { hasText: "Load more" }).click();
    await tab.sees(`${count} messages`);
  }
  await first.write("orders", orders(200, 60));
  await live.getByText("120 messages, 120 searched").waitFor({ timeout: 60_000 });
  for (const [page, count] of [[tab.page, 140], [live, 120]]) {
    assert.equal(new Set(await page.locator("td.key").allInnerTexts()).size, count);
  }
});

if (s3Tool("weed") !== null) {
  browserTest("A restore in the console changes nothing while the object store hangs or refuses", async (tab) => {
    await using s3 = await S3Server.start();
    await using broker = await startServed({ environment: s3.environment, settings: { "backup.url": s3.url } });
    await broker.admin("topics create orders --partitions 1");
    await broker.write("orders", orders(0, 100));
    await broker.admin("backup run");
    await broker.admin("topics delete orders --purge --yes");
    await tab.page.goto(broker.url);
    await tab.go("Volume");
    await tab.button("Restore a topic").click();
    await tab.fill({ Topic: "orders" });
    s3.signal("SIGSTOP");
    await tab.dialog.locator("[type=submit][aria-disabled=false]").click();
    await tab.sees("The change is running", "dialog");
    await s3.kill();
    await tab.page.locator("dialog [role=alert]").waitFor({ timeout: 180_000 });
    assert.doesNotMatch(await tab.dialog.innerText(), /no backup|was restored/);
    assert.deepEqual(await admin("topics", broker), []);
    await s3.restart();
    await tab.page.keyboard.press("Escape");
    await tab.act("Restore a topic", { Topic: "orders" });
    await tab.outcome("Topic orders was restored");
    assert.equal((await admin("topics describe orders", broker))[0].partitions[0].logEndOffset, 100);
  });
}

browserTest("A restore in the console names a backup folder that is not mounted", async (tab) => {
  using store = temporaryFolder();
  await Deno.mkdir(`${store.path}/mount`);
  await using broker = await startServed({ settings: { "backup.url": `${store.url}/mount` } });
  await broker.admin("topics create orders --partitions 1");
  await broker.admin("backup run");
  await tab.page.goto(broker.url);
  await tab.go("Volume");
  await tab.button("Restore a topic").click();
  await Deno.rename(`${store.path}/mount`, `${store.path}/away`);
  await tab.fill({ Topic: "orders" });
  await tab.sees("the folder is gone; mount its volume", "dialog");
});

browserTest("Erase matches covers the partitions of all brokers, and only the filter on the screen", async (tab) => {
  await using first = await startServed({ flags: ["--node-id", "0"] });
  await using _second = await startServed({ dataFolder: first.dataFolder, flags: ["--node-id", "1"] });
  await first.admin("topics create orders --partitions 12");
  await first.admin("rebalance");
  assert.equal(
    new Set((await admin("topics describe orders", first))[0].partitions.map(({ leader }) => leader)).size,
    2,
  );
  await first.write("orders", orders(0, 120));
  const live = await tab.page.context().newPage();
  await live.goto(`${first.url}/#/topics/orders?from=live&filter=order`);
  await live.waitForResponse(/api\/search/);
  await first.write("orders", orders(120, 3));
  await live.getByText("order-120", { exact: true }).waitFor();

  await tab.page.goto(`${first.url}/#/topics/orders?from=oldest&filter=Edam`);
  await tab.button("Erase matches").waitFor();
  await tab.page.locator("input[name=filter]").fill("Gouda");
  await tab.button("Erase matches").waitFor({ state: "detached" });
  await tab.button("Search").click();
  await tab.sees("order-120");
  await tab.button("Erase matches").click();
  await tab.sees(/Gouda[^]*41 records/, "dialog");
  await tab.fill({ "Type the topic's name": "orders" });
  await tab.confirm();
  await tab.outcome("Erased 41 records.");
  assert.match(await tab.download(tab.button("Download the receipt")), /Erased 41 records\./);
  const left = await startCommand(first.bootstrap, "consume orders").output();
  assert.deepEqual([left.split("\n").length - 1, left.includes("Gouda")], [82, false]);
  await live.getByText("order-120", { exact: true }).waitFor({ state: "detached" });
});

browserTest("A dialog says that its topic was created again, and takes no second Enter for that", async (tab) => {
  await using broker = await startServed();
  await broker.admin("topics create orders");
  await tab.page.goto(`${broker.url}/#/topics/orders`);
  await tab.page.getByRole("button", { name: /^Delete( topic| orders)?$/ }).first().click();
  await tab.fill({ "Type the topic's name": "orders" });
  await tab.dialog.locator("[type=submit][aria-disabled=false]").waitFor();
  await broker.admin("topics delete orders --yes");
  await broker.admin("topics create orders");
  await tab.page.keyboard.press("Enter");
  await tab.sees("no longer as it was shown", "dialog");
  await tab.dialog.locator("[type=submit][aria-disabled=false]").click();
  assert.equal(await tab.dialog.getByLabel("Type the topic's name").inputValue(), "");
  assert.equal((await admin("topics", broker)).length, 1);
});
