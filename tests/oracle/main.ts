/** `deno task oracle [SETUP…] [SECONDS | record] [FLAG…]`: see README.md. Flags go to the Go program. */
import { KAFKA_TOOLS, requireTools } from "../support/processes/required_tools.ts";
import { recordingsOf, runOracle, setupNames, setups } from "./setups.ts";

const firstFlag = Deno.args.findIndex((arg) => arg.startsWith("-"));
const words = firstFlag === -1 ? Deno.args : Deno.args.slice(0, firstFlag);
const named = setupNames.filter((name) => words.includes(name));
const [mode = "300", ...excess] = words.filter((word) => !(word in setups));
if (excess.length > 0 || !/^(\d+|record)$/.test(mode)) {
  console.error(`usage: deno task oracle [${setupNames.join(" | ")}]… [SECONDS | record] [FLAG…]`);
  Deno.exit(2);
}
requireTools("oracle", Deno.args.includes("-replay") ? ["go"] : ["go", ...KAFKA_TOOLS]);

// Kafka runs detached, and would outlive this process.
const interruption = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, () => interruption.abort());

const chosen = named.length > 0 ? named : setupNames;
const shares = chosen.reduce((sum, name) => sum + setups[name].share, 0);
let worst = 0;
for (const name of chosen) {
  if (interruption.signal.aborted) Deno.exit(2);
  console.log(`\n== ${name}`);
  const { share, recorded } = setups[name];
  const firstSeed = 1 + 10_000 * setupNames.indexOf(name);
  const flags = mode === "record"
    ? ["-record", recordingsOf(name), "-seed", String(firstSeed), "-runs", String(recorded), "-steps", "14"]
    : ["-for", `${Math.ceil(Number(mode) * share / shares)}s`];
  try {
    worst = Math.max(worst, await runOracle(name, [...flags, ...Deno.args.slice(words.length)], interruption.signal));
  } catch (error) {
    console.error(error);
    worst = 2;
  }
}
Deno.exit(worst);
