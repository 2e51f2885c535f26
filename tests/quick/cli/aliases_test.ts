/** What people type out of habit, and what kaas suggests. */

import assert from "node:assert/strict";
import { Command } from "@commander-js/extra-typings";
import { translateAliases } from "../../../cli/aliases.ts";
import { brokerCommand } from "../../../cli/broker.ts";
import type { CommandContext } from "../../../cli/command_context.ts";
import { addCommands } from "../../../cli/commands.ts";
import { Profiles } from "../../../cli/profiles/store.ts";
import { withoutUnit } from "../../../lib/base/units.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("translateAliases() maps other Kafka tools' commands and flags to kaas's, and keeps values", () => {
  const context = { environment: {} } as CommandContext;
  const program = new Command().addCommand(brokerCommand(context, () => {}));
  addCommands(program, context, () => {}, []);
  const lines = {
    "version": "--version",
    "help produce": "produce --help",
    "status": "health",
    "--tls acls allow u --cluster --operation Alter": "acls allow --tls u --on-cluster --operation Alter",
    "cluster health": "health",
    "broker list": "brokers",
    "brokers forget 2": "forget 2",
    "topics": "topics list",
    "-b h topics --internal": "topics list -b h --internal",
    "topics --help": "topics --help",
    "help groups": "groups --help",
    "groups --state Empty": "groups list --state Empty",
    "schemas": "schemas list",
    "transactions": "transactions list",
    "users --data d": "users list --data d",
    "acls": "acls list",
    "quotas": "quotas list",
    "snapshots": "snapshots list",
    "profiles --json": "profiles list --json",
    "backup": "backup status",
    "configs": "configs describe --all-brokers",
    "configs -t t": "configs describe --topic=t",
    "--secure": "broker --secure",
    "start --port 1": "broker --listen=localhost:1",
    "--profile p topic ls": "topics list --profile p",
    "topic create t -p 3 -r3": "topics create t --partitions=3 --replication-factor=3",
    "topics --bootstrap-server h:1 --create --topic t": "topics create t --bootstrap=h:1",
    "consumer-groups --group g --reset-offsets --topic t": "groups reset-offsets g --topic t",
    "topic consume t -o -5 -n 1": "consume t --from=-5 -n 1",
    "consume --topic=t --from-beginning": "consume t --from=start",
    "-b h -P file -t t -K:": "produce t -b h file --format=%k:%v\\n",
    "produce help -k -t -p 1 -- -K": "produce help -k -t -p 1 -- -K",
    "topics delete t --no-confirm=false": "topics delete t --no-confirm=false",
  };
  for (const [typed, meant] of Object.entries(lines)) {
    const { path, rest } = translateAliases(program, typed.split(" "));
    assert.equal([...path, ...rest].join(" "), meant);
  }
});

Deno.test("An invalid command line gets a hint, which uses the command that kaas was started with", async () => {
  const answers = {
    "consume t -f json": /use --json\nTry 'npx kaas consume --help'/,
    "consume t --property print.key=true": /laid out with --format/,
    "topics craete t": /unknown command 'craete', did you mean create/,
    "groups -b h lsit": /unknown command 'lsit', did you mean list/,
    "undelete t": /did you mean topics undelete/,
    "--json -b h admin drain": /^kaas admin drain: missing required argument/,
    "consume -t": /'-t' argument missing/,
    "produce t it's --brokers h:1": /echo 'it'\\''s' \| npx kaas produce t --bootstrap h:1\n/,
    "topics alter t": /--config NAME=VALUE/,
    "cluster --data /nowhere": /there is no cluster in \S*nowhere/,
    "repair --data /nowhere": /there is no cluster in/,
    "drain 1 --timeout 3x": /Expected a duration/,
  };
  for (const [typed, answer] of Object.entries(answers)) {
    assert.match((await run(typed.split(" "), { invocation: "npx kaas" })).err, answer);
  }
});

Deno.test("A value with a unit is converted only where the unit fits the setting", () => {
  const converted = "a.ms=7d a.ms=1m30s a.hours=2d a.bytes=1.5KiB a.bytes=2MB a_byte_rate=1M";
  const kept = "a.ms=-1 a.ms=1M a.ms=1GB a.hours=90m a.bytes=7d a.bytes=9223372036854775807 a.name=1d";
  const valuesOf = (all: string) => all.split(" ").map((one) => withoutUnit(...one.split("=") as [string, string]));
  assert.deepEqual(valuesOf(converted).map(Number), [604_800_000, 90_000, 48, 1536, 2e6, 2 ** 20]);
  assert.deepEqual(valuesOf(kept), kept.match(/(?<==)\S+/g));
});

Deno.test("A profile for another user has none of the secrets of the profile in use", async () => {
  using home = temporaryFolder();
  const environment = { HOME: home.path };
  await Deno.writeTextFile(
    `${home.path}/admin`,
    'sasl.jaas.config=Module required username="admin" password="top-secret";\n',
  );
  await run(["profiles", "create", "admin", "--use", "--command-config", `${home.path}/admin`], { environment });
  await run(["profiles", "create", "bob", "--username", "bob"], {
    environment: { ...environment, KAAS_CLIENT_PASSWORD: "own" },
  });
  const isSecret = async (name: string) =>
    (await Deno.readTextFile(await new Profiles(environment).fileOf(name))).includes("top-secret");
  assert.deepEqual([await isSecret("admin"), await isSecret("bob")], [true, false]);
});
