/** Settings and secrets as people save them: each file gives the clean file's result, or is refused with the cause. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { connectionOf } from "../../../cli/admin/cluster_options.ts";
import { readPassword } from "../../../cli/admin/login.ts";
import type { CommandContext } from "../../../cli/command_context.ts";
import { propertiesSettings } from "../../../cli/kafka/kafka_settings.ts";
import { gatherSettings } from "../../../cli/start_options.ts";
import { storeAsPem } from "../../../lib/security/tls/key_stores.ts";
import { readInputText } from "../../../lib/volume/disk/input_file.ts";
import { run } from "../../support/processes/command_line.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

type Content = string | Uint8Array;

const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, "utf16le");
const contextOf = (environment: Record<string, string> = {}) =>
  ({ environment, readTextFile: readInputText, deviceOf: () => Promise.resolve(null) }) as unknown as CommandContext;

async function withFile<T>(content: Content, use: (path: string) => Promise<T>): Promise<T> {
  let result!: T;
  await withFolder(async (folder) => {
    await Deno.writeFile(`${folder}/file`, Buffer.from(content));
    result = await use(`${folder}/file`);
  });
  return result;
}

const settingsIn = (content: Content) =>
  withFile(content, (config) => gatherSettings({ config }, contextOf({ HOME: "/users/ann" })));
const clientOf = (content: Content, bootstrap?: string) =>
  withFile(content, (commandConfig) => connectionOf(contextOf(), { commandConfig, bootstrap }));

Deno.test("Settings, passwords and PEM are decoded by their byte order mark", async () => {
  assert.equal((await settingsIn(utf16("num.partitions=7\r\n"))).config.get("num.partitions"), 7);
  assert.equal((await settingsIn(utf16("num.partitions: 7\r\n").swap16())).config.get("num.partitions"), 7);
  assert.deepEqual((await clientOf(utf16("bootstrap.servers=prod:1\r\n"))).bootstrap, [{ host: "prod", port: 1 }]);
  assert.equal(await withFile(utf16("käse \r\n\r\n"), readPassword), "käse");
  await assert.rejects(withFile("ann\nsecret\n", readPassword), /several lines/);
  assert.equal(storeAsPem(utf16("-----BEGIN X-----"), null), "-----BEGIN X-----");
});

Deno.test("A file that does not decode, or is too large or deep, is refused with the cause", async () => {
  const aliases = Array.from({ length: 12 }, (_, at) => `a${at + 1}: &a${at + 1} {x: *a${at}, y: *a${at}}`);
  const problems: [Content, RegExp][] = [
    [Buffer.from("num.partitions=1\nssl.key.password=käse", "latin1"), /file: line 2 is not UTF-8/],
    [Buffer.from("num.partitions=1", "utf16le"), /file: line 1 is not UTF-8/],
    ["#".repeat(2 ** 20 + 1), /larger than the limit of 1 MiB/],
    [`a: ${"[".repeat(20_000)}${"]".repeat(20_000)}`, /file: nested more than 64 deep/],
    ["a: &a {b: *a}", /file:1: nested more than 64 deep/],
    [["a0: &a0 1", ...aliases].join("\n"), /aliases are used more than 100 times/],
    [Array.from({ length: 2001 }, (_, at) => `a${at}=1`).join("\n"), /more than 2000 entries/],
    ["num.partitions: 1\nnum.partitions: 2", /file:2: num.partitions is already set/],
  ];
  for (const [content, message] of problems) await assert.rejects(settingsIn(content), { name: "UsageError", message });
});

Deno.test("A near miss in a properties file stops the start, and other names do not", async () => {
  const problems = {
    "secure=true": /file:1: secure: not a setting; start with --secure/,
    "KAAS_SECURE=true": /start with --secure/,
    "export KAAS_SECURE=true": /start with --secure/,
    "Log.Retention.Hours=-1": /did you mean log.retention.hours\?/,
    "KAFKA_NUM_PARTITIONS=2": /a variable is not read from this file, did you mean num.partitions\?/,
  };
  for (const [text, problem] of Object.entries(problems)) await assert.rejects(settingsIn(text), problem);
  const { ignored } = await settingsIn("num.io.thread=8\nzookeeper.connect=z\nconfluent.balancer.enable=true");
  assert.equal(ignored.length, 3);
});

Deno.test("A variable that switches something on is refused unless it clearly says so, or the opposite", async () => {
  const broker = await run(["broker"], { environment: { KAAS_SECURE: "no" } });
  assert.match(broker.err, /KAAS_SECURE: "no" is not accepted, expected true or false/);
  await assert.rejects(connectionOf(contextOf({ KAAS_CLIENT_TLS: "flase" }), {}), /expected true or false/);
});

Deno.test("No setting of Kafka counts as a near miss", async () => {
  const rows = await Deno.readTextFile(new URL("../../golden/kafka_settings.tsv", import.meta.url));
  const names = new Set(rows.split("\n").filter((row) => row.startsWith("broker\t")).map((row) => row.split("\t")[1]));
  assert.ok(names.size > 200);
  for (const name of names) assert.deepEqual(propertiesSettings("f", `${name}=1`).problems, []);
});

Deno.test("A client's file or variable never falls back to localhost by mistake", async () => {
  for (const text of ["", "# to do\n", "bootstrap.servers=\n"]) {
    await assert.rejects(clientOf(text), /names no cluster/);
  }
  assert.equal((await clientOf("", "prod:1")).bootstrap[0].host, "prod");
  await assert.rejects(connectionOf(contextOf(), { commandConfig: "" }), /expected the path of a file/);
  await assert.rejects(clientOf("Bootstrap.Server=prod"), /line 1: .* did you mean bootstrap.servers\?/);
  await assert.rejects(clientOf("acks=1\nsecurity_protocol=SSL", "prod"), /line 2: .* did you mean security.protocol/);
  await assert.rejects(connectionOf(contextOf({ KAAS_CLIENT_CONFG: "a" }), {}), /did you mean KAAS_CLIENT_CONFIG/);
  const { settings } = await clientOf("sasl.mechanisms=PLAIN\nssl.keystore.type=PEM\nssl.truststore.type=PEM", "prod");
  assert.equal(settings["sasl.mechanism"], "PLAIN");
});

Deno.test("~ is the home folder in files, flags, arguments and variables", async () => {
  assert.equal((await settingsIn("data: ~/kaas-data")).dataFolder, "/users/ann/kaas-data");
  const cases: [string[], Record<string, string>][] = [
    [["broker", "--config=~/a"], {}],
    [["broker"], { KAAS_CONFIG: "~/a" }],
    [["import-strimzi", "~/a"], {}],
  ];
  for (const [args, variables] of cases) {
    const { err } = await run(args, { environment: { HOME: "/users/ann", ...variables } });
    assert.match(err, /no file \/users\/ann\/a/, args.join(" "));
  }
});

Deno.test("import-strimzi keeps as text what Kubernetes reads as text", async () => {
  for (const name of ["e2", "E-1", "2027-01-05", "1:30"]) {
    const yaml = `apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: ${name}
spec:
  topicName: ${name}
  partitions: 3
`;
    const { out, err } = await run(["import-strimzi", "topics.yaml"], { readTextFile: () => Promise.resolve(yaml) });
    assert.ok(out.includes(`topicName: "${name}"\n  partitions: 3\n`), out + err);
  }
});

Deno.test("A command that reaches no broker names the data folder that it may not read", async () => {
  // Root may read everything, and another broker may have the default port.
  const { readDir, connect } = Deno;
  using restoring = new DisposableStack();
  restoring.defer(() => Object.assign(Deno, { readDir, connect }));
  Object.assign(Deno, {
    readDir: () => ({
      [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(new Deno.errors.PermissionDenied()) }),
    }),
    connect: () => Promise.reject(new Deno.errors.ConnectionRefused()),
  });
  const { code, out, err } = await run(["health"], { environment: { KAAS_DATA: "/volume" } });
  assert.notEqual(code, 0);
  assert.match(out + err, /may not read the data folder \/volume; .*sudo -u kaas/);
});
