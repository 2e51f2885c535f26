/** Every setting with a listener's prefix, at every entrance: none that limits or protects is accepted and ignored. */

import assert from "node:assert/strict";
import type { CommandContext } from "../../../cli/command_context.ts";
import { gatherSettings } from "../../../cli/start_options.ts";
import type { UsageError } from "../../../lib/base/command_errors.ts";
import { listenerSettings } from "../../../lib/config/authentication_settings.ts";
import { formatSetting, type Setting } from "../../../lib/config/setting.ts";
import { brokerSettings } from "../../../lib/config/settings.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";

type Kind = "served" | "without effect" | "refused";

const kindOf = ({ name, effect }: Setting): Kind =>
  name in listenerSettings ? "served" : effect === "accepted" ? "without effect" : "refused";
const cases: (readonly [name: string, kind: Kind])[] = [
  ...Object.values<Setting>(brokerSettings).map((setting) => [setting.name, kindOf(setting)] as const),
  ...[
    "max.connection.creation.rate",
    "max.conections",
    "sls.client.auth",
    "ssl.engine.factory.class",
    "ssl.no.such",
    "principal.builder.class",
    "plain.sasl.login.class",
  ].map((name) => [name, "refused"] as const),
  ["plugin.secret", "without effect"],
  ["oauthbearer.sasl.oauthbearer.jwt.retriever.class", "without effect"],
];
/** A listener whose name has two words in a variable. */
const PREFIX = "listener.name.my_net.";

/** Returns what a start does with a setting in a properties file, or in variables. */
async function atStart(name: string, environment: Record<string, string>, file = ""): Promise<Kind> {
  const context = { environment, readTextFile: () => Promise.resolve(file), deviceOf: () => Promise.resolve(null) };
  try {
    const { ignored } = await gatherSettings(
      file ? { config: "f.properties" } : {},
      context as never as CommandContext,
    );
    return ignored.length > 0 ? "without effect" : "served";
  } catch (error) {
    // These listeners have neither TLS nor SASL, so the start also objects to a name that it would serve.
    const text = (error as UsageError).lines.join();
    assert.ok(text.includes(name), text);
    return text.includes("cannot enforce") ? "refused" : "served";
  }
}

Deno.test("The start treats each setting with a listener's prefix alike in files and in variables", async () => {
  for (const [name, kind] of cases) {
    const value = (kind === "served" && formatSetting(brokerSettings[name as "ssl.client.auth"])) || "1";
    const variable = `KAFKA_${PREFIX}${name}`.toUpperCase().replaceAll(".", "_");
    assert.equal(await atStart(name, {}, `${PREFIX}${name}=${value}`), kind, name);
    assert.equal(await atStart(name, { KAFKA_LOG_DIRS: "/data", [variable]: value }), kind, variable);
  }
});

Deno.test("The start ignores a limit for a listener of Kafka's quorum, which it does not open", async () => {
  const file = `controller.listener.names=MY_NET\n${PREFIX}max.connections=1`;
  assert.equal(await atStart("max.connections", {}, file), "without effect");
});

Deno.test("Both AlterConfigs APIs accept a name with a listener's prefix only if it needs no effect", async () => {
  await using wire = await WireBroker.start();
  using client = await LooseClient.connect(wire.port);
  const errors = { "served": 42, "without effect": 0, "refused": 40 };
  const named = [
    ...cases.map(([name, kind]) => [PREFIX + name, kind] as const),
    ["listener.name.max.connections", "refused"] as const,
    // The start refuses these without a prefix too.
    ...["quota.producer.default", "max.connections.per.ipp", "ldap.user.search.base"]
      .concat("retention.ms", "max.compaction.lag.ms", "max.message.bytes")
      .map((name) => [name, "refused"] as const),
  ];
  for (const api of ["AlterConfigs", "IncrementalAlterConfigs"]) {
    for (const resourceName of ["", String(wire.broker.nodeId)]) {
      for (const [name, kind] of named) {
        const resources = [{ resourceType: 4, resourceName, configs: [{ name, value: "1", configOperation: 0 }] }];
        const { responses } = await client.call(api, { resources, validateOnly: true });
        assert.equal(responses[0].errorCode, errors[kind], `${api} ${name}`);
      }
    }
  }
});
