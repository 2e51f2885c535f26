/**
 * `kaas produce` and `kaas consume` beside kcat and Python's confluent-kafka, with JSON lines of 100 bytes.
 * Each round runs all commands in a random order, and the first round does not count.
 */

import { Command } from "@commander-js/extra-typings";
import { kafkaLauncher } from "../../tests/support/processes/broker_process.ts";
import { requireTools } from "../../tests/support/processes/required_tools.ts";
import { repositoryFolder } from "../../tests/support/source/source_files.ts";
import { freePort, kaasCommand, withBrokers } from "../support/brokers.ts";
import { numberFlag, onlyFlag, roundsFlag } from "../support/flags.ts";
import { median, output, touchMemory } from "../support/tools.ts";

const LINE_BYTES = 100;
/** Python gets this part of the lines, and its times are scaled up. */
const PYTHON_SHARE = 1 / 4;
const SCHEMA = {
  type: "record",
  name: "Order",
  fields: Object.entries({ id: "long", customer: "string", total: "double", paid: "boolean", note: "string" })
    .map(([name, type]) => ({ name, type })),
};

/**
 * Shell commands. `kaas` and `kcat` know the broker. The topics `lines` and `avro` are full, and `$NEW` is an empty topic
 * and an unused group.
 */
const CASES: Readonly<Record<string, { kaas: string; peer?: readonly [name: string, command: string] }>> = {
  "produce FILE": { kaas: "kaas produce $NEW lines", peer: ["kcat", "kcat -P -t $NEW -l lines"] },
  "produce from a pipe": { kaas: "cat lines | kaas produce $NEW", peer: ["kcat", "cat lines | kcat -P -t $NEW"] },
  "produce with keys": {
    kaas: "kaas produce $NEW keyed-lines -f '%k|%v\\n'",
    peer: ["kcat", "kcat -P -t $NEW -K '|' -l keyed-lines"],
  },
  "produce --schema": {
    kaas: "kaas produce $NEW lines --schema order",
    peer: ["Python", '"$PYTHON" "$PRODUCE_AVRO" $BOOTSTRAP $REGISTRY order $NEW fewer-lines'],
  },
  "consume": { kaas: "kaas consume lines", peer: ["kcat", "kcat -C -e -t lines"] },
  "consume --json": { kaas: "kaas consume lines --json", peer: ["kcat -J", "kcat -C -e -t lines -J"] },
  "consume of Avro": { kaas: "kaas consume avro" },
  "consume --share-group": { kaas: "kaas consume lines --share-group $NEW" },
};

/** At the end of a topic, kcat would otherwise wait for half a second. */
const PRELUDE = `set -e; KAAS=("$@"); kaas() { "\${KAAS[@]}" "$@" -b $BOOTSTRAP; }
kcat() { command kcat -q -b $BOOTSTRAP -X fetch.wait.max.ms=10 "$@" 2> >(grep -v CONFWARN >&2); }`;

interface Times {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

function writeLines(path: string, count: number, hasKeys: boolean = false): void {
  const lines = Array.from({ length: count }, (_, id) => {
    const order = { id, customer: `customer-${id % 9973}`, total: (id % 50_000) / 100, paid: id % 3 > 0 };
    const start = JSON.stringify({ ...order, note: "" }).slice(0, -2);
    return `${hasKeys ? `${order.customer}|` : ""}${start.padEnd(LINE_BYTES - 3, "lorem ipsum ")}"}\n`;
  });
  Deno.writeTextFileSync(path, lines.join(""));
}

function cells(times: readonly Times[]): string {
  const seconds = times.map((one) => one.seconds);
  const [middle, least, most, cpu] = [
    median(seconds),
    Math.min(...seconds),
    Math.max(...seconds),
    median(times.map((one) => one.cpuSeconds)),
  ].map((one) => one.toFixed(2));
  return `${middle} (${least}–${most}) | ${cpu}`;
}

export const commandsBenchmark = new Command("commands")
  .description("kaas produce and kaas consume beside kcat and Python's confluent-kafka")
  .addOption(numberFlag("--lines <n>", "lines of input", 2_000_000))
  .addOption(numberFlag("--partitions <n>", "partitions of the topics that are written to", 1))
  .addOption(onlyFlag(Object.keys(CASES)))
  .addOption(roundsFlag())
  .action(async ({ lines, partitions, only, rounds }) => {
    requireTools("bench", ["kcat", "python3"]);
    const install = (...args: string[]) => output(`${repositoryFolder}/tests/clients/install`, args);
    await install("schemas-python");
    const python = `${(await install("--path", "schemas-python")).trim()}/bin/python`;
    await withBrokers({ kafka: kafkaLauncher }, async (brokers) => {
      const registry = `127.0.0.1:${freePort()}`;
      const { port } = await brokers.kaas("data", kaasCommand(), [`registry.listen=${registry}`]);
      const cwd = brokers.folder("files");
      const variables = [
        `BOOTSTRAP=127.0.0.1:${port}`,
        `REGISTRY=http://${registry}`,
        `PYTHON=${python}`,
        `PRODUCE_AVRO=${repositoryFolder}/bench/tools/produce_avro.py`,
      ];
      const shell = (script: string) =>
        output("env", [...variables, "bash", "-c", `${PRELUDE}\n${script}`, "-", ...kaasCommand().slice(0, -1)], {
          cwd,
        });
      writeLines(`${cwd}/lines`, lines);
      writeLines(`${cwd}/keyed-lines`, lines, true);
      writeLines(`${cwd}/fewer-lines`, lines * PYTHON_SHARE);
      await touchMemory(cwd, 10 * lines * LINE_BYTES);
      await Deno.writeTextFile(`${cwd}/order.avsc`, JSON.stringify(SCHEMA));
      await shell("kaas schemas register order order.avsc; kaas produce lines lines");
      if (only.includes("consume of Avro")) await shell("kaas produce avro lines --schema order");

      let runs = 0;
      /** @throws {Error} unless the command has written or printed all of its records */
      async function measure(command: string): Promise<Times> {
        const share = command.includes("fewer-lines") ? PYTHON_SHARE : 1;
        const [seconds, user, system, printed, written] = (await shell(`NEW=new-${runs++}
          kaas topics create $NEW --partitions ${partitions} >/dev/null
          TIMEFORMAT="%R %U %S"; { time ${command} >out 2>&3; } 3>&2 2>&1
          wc -l <out; rm out; kcat -Q $(seq -f "-t $NEW:%g:-1" 0 ${
            partitions - 1
          }) | awk '{ sum += $NF } END { print sum }'
          kaas topics delete $NEW --yes >/dev/null`)).trim().split(/\s+/).map((text) => Number(text.replace(",", ".")));
        if (printed + written !== Math.floor(lines * share)) {
          throw new Error(`${command}: ${printed + written} records`);
        }
        return { seconds: seconds / share, cpuSeconds: (user + system) / share };
      }

      const commands = only.flatMap((name) => [CASES[name].kaas, ...CASES[name].peer?.slice(1) ?? []]);
      const results = new Map(commands.map((command) => [command, [] as Times[]]));
      for (let round = 0; round <= rounds; round++) {
        for (const left = [...commands]; left.length > 0;) {
          const [command] = left.splice(Math.floor(Math.random() * left.length), 1);
          const times = await measure(command);
          if (round > 0) results.get(command)!.push(times);
        }
      }
      console.log(`| ${lines} lines | kaas, s | CPU, s | Peer | s | CPU, s |\n|---|---:|---:|---|---:|---:|`);
      for (const name of only) {
        const { kaas, peer } = CASES[name];
        const ofPeer = peer ? `${peer[0]} | ${cells(results.get(peer[1])!)}` : "| |";
        console.log(`| ${name} | ${cells(results.get(kaas)!)} | ${ofPeer} |`);
      }
    });
  });
