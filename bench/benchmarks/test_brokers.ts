/** What a test waits for, with the bundle of the packages. The cases take turns in a random order, after one warm-up. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { Command } from "@commander-js/extra-typings";
import { bundledKaas } from "../support/bundled_kaas.ts";
import { roundsFlag } from "../support/flags.ts";
import { median, output, secondsOf } from "../support/tools.ts";

const TOPICS = ["orders", "invoices", "prices"];
/** The tests that one process serves. */
const TESTS = 5;

type Call = (method: string, params?: object) => Promise<{ bootstrap: string }>;

async function withTestBroker<T>(kaas: readonly string[], use: (call: Call) => Promise<T>): Promise<T> {
  const child = spawn(Deno.execPath(), [...kaas, "test-broker"], { stdio: ["pipe", "pipe", "inherit"] });
  const answers = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  try {
    return await use(async (method, params) => {
      child.stdin.write(`${JSON.stringify({ method, params })}\n`);
      const { result, error } = JSON.parse((await answers.next()).value!);
      if (error !== undefined) throw new Error(error);
      return result;
    });
  } finally {
    child.stdin.end();
    await once(child, "close");
  }
}

function startMs(kaas: readonly string[], brokers: number): Promise<number[]> {
  const beganMs = performance.now();
  return withTestBroker(kaas, (call) => call("start", { brokers }).then(() => [performance.now() - beganMs]));
}

/** Each test writes a record to each topic, and reads one of them in a group. */
function resetMs(kaas: readonly string[], brokers: number): Promise<number[]> {
  return withTestBroker(kaas, async (call) => {
    const { bootstrap } = await call("start", { brokers, topics: TOPICS });
    const run = (...args: string[]) => output(Deno.execPath(), [...kaas, ...args, "-b", bootstrap]);
    const times: number[] = [];
    while (times.length < TESTS) {
      for (const topic of TOPICS) await run("produce", topic, ".gitignore");
      await run("consume", TOPICS[0], "--group", "billing", "--count", "1");
      times.push(1000 * await secondsOf(() => call("reset")));
    }
    return times;
  });
}

const CASES: Readonly<Record<string, (kaas: readonly string[]) => Promise<number[]>>> = {
  "--version": async (kaas) => [1000 * await secondsOf(() => output(Deno.execPath(), [...kaas, "--version"]))],
  "Start of one broker": (kaas) => startMs(kaas, 1),
  "Start of three": (kaas) => startMs(kaas, 3),
  "Reset of one broker": (kaas) => resetMs(kaas, 1),
  "Reset of three": (kaas) => resetMs(kaas, 3),
};

export const testBrokersBenchmark = new Command("test-brokers")
  .description("the start and the reset of kaas test-broker")
  .addOption(roundsFlag(7))
  .action(async ({ rounds }) => {
    using kaas = await bundledKaas();
    const times = new Map(Object.keys(CASES).map((name) => [name, [] as number[]]));
    for (let round = 0; round <= rounds; round++) {
      for (const name of Object.keys(CASES).sort(() => Math.random() - 0.5)) {
        const measured = await CASES[name](kaas.args);
        if (round > 0) times.get(name)!.push(...measured);
      }
    }
    console.log("| Case | ms |\n|---|---:|");
    for (const [name, all] of times) {
      const [middle, least, most] = [median(all), Math.min(...all), Math.max(...all)].map(Math.round);
      console.log(`| ${name} | ${middle} (${least}–${most}) |`);
    }
  });
