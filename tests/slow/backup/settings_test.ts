/** A restored cluster has the protections of the lost one, or does not start. */

import assert from "node:assert/strict";
import { resolveSettings, type SettingSources, type StartSettings } from "../../../cli/broker_settings.ts";
import { INHERITANCE_PATH, inheritAsController } from "../../../lib/backup/settings/inheritance.ts";
import { WAIVER_SETTING } from "../../../lib/backup/settings/saved_settings.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { BrokerConfig, type StaticSettings } from "../../../lib/config/broker_config.ts";
import { brokerSettings } from "../../../lib/config/settings.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { assertRefused, pathsIn, valuesOf } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

/**
 * Starts a broker with an object store. `restore` backs a broker up, stops it, and resolves to a folder that was
 * restored from that.
 */
async function original(cleanup: AsyncDisposableStack, settings: StaticSettings = {}) {
  const store = cleanup.use(temporaryFolder());
  const wire = cleanup.use(await WireBroker.start({ "backup.url": store.url, "backup.interval.ms": 0, ...settings }));
  async function restore(from = wire): Promise<string> {
    const { path } = cleanup.use(temporaryFolder());
    await admin("backup run", from);
    await from.stop();
    await admin(`restore ${store.url} --data ${path} --wait 1ms --yes`);
    return path;
  }
  const startOn = async (folder: string, settings: StaticSettings = {}) =>
    cleanup.use(await WireBroker.start({ "log.dir": folder, ...settings }));
  return { wire, store, restore, startOn };
}

Deno.test("Restored static and per-broker configs survive a restart and a second restore", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { wire, restore, startOn } = await original(cleanup, {
    "node.id": 7,
    "delete.topic.enable": false,
    "log.retention.check.interval.ms": 20,
  });
  await admin("configs alter --broker 7 --set log.retention.ms=-1", wire);
  await wire.createTopic("t");
  await wire.append("t", { timestamp: 1000, records: [{ value: "old" }] });
  const child = await startOn(await restore(), { "node.id": 1 });
  await child.restart();
  const folder = await restore(child);
  const grandchild = await startOn(folder, { "node.id": 2 });
  assert.match((await tryAdmin("configs describe --broker 2", grandchild)).out, /log.retention.ms\W+-1/);
  await assertRefused(/delete.topic.enable is false/, "topics delete t --yes", grandchild);
  assert.deepEqual(await valuesOf(grandchild, "t"), ["old"]);
  const config = BrokerConfig.of({ "log.dir": folder });
  assert.ok(!(await inheritAsController({ disk: realDisk, logger: silentLogger, config })).get("delete.topic.enable"));
});

Deno.test("A backup omits secrets, and a restored broker starts only if they are given again or waived", async () => {
  await using cleanup = new AsyncDisposableStack();
  const secret = { "delegation.token.secret.key": "gouda" };
  const { wire, restore, startOn } = await original(cleanup, secret);
  await admin("configs alter --all-brokers --set plugin.password=gouda", wire);
  const folder = await restore();
  assert.deepEqual(pathsIn(folder, /./).filter((path) => Deno.readTextFileSync(path).includes("gouda")), []);
  const child = await startOn(folder, secret);
  await assert.rejects(startOn(folder), /delegation.token.secret.key: .* give it again/);
  await startOn(await restore(child), { [WAIVER_SETTING]: "delegation.token.secret.key" });
});

Deno.test("A restored broker does not start if its saved settings are damaged", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { restore, startOn } = await original(cleanup);
  const folder = await restore();
  for (const suffix of ["", ".copy"]) Deno.writeTextFileSync(`${folder}/${INHERITANCE_PATH}${suffix}`, "{");
  await assert.rejects(startOn(folder), /lacks the former settings/);
});

Deno.test("A restored broker needs the object store at its recorded path only for its first start", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { store, restore, startOn } = await original(cleanup);
  const folder = await restore();
  async function whileMoved(work: () => Promise<void>): Promise<void> {
    Deno.renameSync(store.path, `${store.path}.moved`);
    await work().finally(() => Deno.renameSync(`${store.path}.moved`, store.path));
  }
  await whileMoved(() => assert.rejects(startOn(folder), /records are in file:.*mount.*backup.url: file:/));
  const restored = await startOn(folder);
  await whileMoved(() => restored.restart());
});

/** Resolves `NAME=VALUE` words as the command line does. @throws {Error} with the problems */
function resolved(words: string, sources: Partial<SettingSources> = {}): StartSettings {
  const set = words.split(" ").filter(Boolean);
  const settings = resolveSettings({ flags: {}, set, environment: {}, file: null, ...sources });
  if ("problems" in settings) throw new Error(settings.problems.join("\n"));
  return settings;
}

function afterRestore(before: string, after: string, sources: Partial<SettingSources> = {}): StartSettings {
  return resolved(after, { ...sources, former: resolved(before).savedSettings });
}

Deno.test("A restored broker rejects listeners less protected than the original's, unless that is waived", () => {
  const tls = "ssl.keystore.location=k ssl.truststore.location=t";
  const cases = [
    ["", "listeners=PLAINTEXT://10.0.0.1:1", "loopback only"],
    ["listeners=PLAINTEXT://10.0.0.1:1", "listeners=PLAINTEXT://[::]:1", "a single address"],
    [`listeners=SASL_SSL://:1 ${tls}`, "", "TLS, SASL"],
    ["listeners=A://:1,B://:2 listener.security.protocol.map=A:SASL_PLAINTEXT,B:PLAINTEXT", "listeners=A://:1", "SASL"],
    [`listeners=SSL://:1 ssl.client.auth=required ${tls}`, "listeners=SSL://:1 ssl.client.auth=none", "client cert"],
  ];
  for (const [before, after, lack] of cases) {
    assert.throws(() => afterRestore(before, after), new RegExp(`had: ${lack}.*give --listen`));
    afterRestore(before, `${after} ${WAIVER_SETTING}=listeners`);
    afterRestore(before, before);
  }
  assert.throws(() => afterRestore("", "", { isContainer: true }), /loopback only/);
});

Deno.test("A restored broker inherits the listener security, authorizer and console settings", () => {
  const listener = "listeners=SASL_SSL://:1";
  const before = `${listener} ssl.keystore.location=k ssl.truststore.location=t console-mode=read-only ` +
    "listener.name.sasl_ssl.ssl.client.auth=required authorizer.class.name=StandardAuthorizer super.users=User:a";
  const after = afterRestore(before, listener);
  assert.deepEqual(after.config.given(), resolved(before).config.given());
  assert.deepEqual(after.savedSettings, resolved(before).savedSettings);
  assert.ok(after.console!.isReadOnly);
  assert.equal(afterRestore("console-listen=none", "").console, null);
  assert.deepEqual(afterRestore(before, `${WAIVER_SETTING}=all`).inherited, []);
});

Deno.test("log.retention.hours overrides a restored log.retention.ms only if its value has changed", () => {
  const before = "log.retention.ms=-1 log.retention.hours=168";
  assert.equal(afterRestore(before, "log.retention.hours=168").config.get("log.retention.ms"), -1);
  assert.equal(afterRestore(before, "log.retention.hours=1").config.get("log.retention.ms"), null);
});

Deno.test("Backed-up settings omit passwords, URLs with credentials, and text from config providers", () => {
  // A setting without effect is not saved, so a restore does not ask for it.
  const passwords = Object.values(brokerSettings).filter(({ type, effect }) =>
    type === "password" && effect !== "accepted"
  );
  const secrets = [
    ...passwords.map(({ name }) => `${name}=gouda`),
    "listener.name.sasl_ssl.plain.sasl.jaas.config=gouda",
    "console-registry=https://a:gouda@example.org",
    "sasl.oauthbearer.jwks.endpoint.url=https://example.org?key=gouda",
    "super.users=${env:USERS}",
  ];
  const provided = new Map([["${env:USERS}", "User:gouda"], ["${env:MS}", "-1"]]);
  const former =
    resolved(secrets.join(" ") + " log.retention.ms=${env:MS}", { provided, isSecure: true }).savedSettings;
  assert.doesNotMatch(JSON.stringify(former), /gouda/);
  assert.deepEqual(former.values, { "log.retention.ms": "-1" });
  assert.throws(() => resolved("", { former }), ({ message }) => message.split("\n").length === secrets.length);
});
