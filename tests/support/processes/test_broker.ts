/** `kaas test-broker` from the sources, driven as an adapter drives it. */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { startCommand } from "../clients/record_commands.ts";
import { adminText } from "./admin.ts";

/** Starts the process, and no broker yet. */
export function spawnTestBroker(command: readonly string[] = [Deno.execPath(), ...denoArguments()]) {
  const [program, ...args] = command;
  const child = new Deno.Command(program, { args: [...args, "test-broker"], stdin: "piped", stdout: "piped" }).spawn();
  const input = child.stdin.getWriter();
  const waiting = new Map();
  let lastId = 0;
  const lines = createInterface({ input: Readable.from(child.stdout) });
  const ended = new Promise((resolve) => lines.on("close", resolve));
  lines.on("line", (line) => {
    const answer = JSON.parse(line);
    waiting.get(answer.id)(answer);
    waiting.delete(answer.id);
  });
  const send = (line: string, id: unknown = null) =>
    new Promise((resolve, reject) => {
      waiting.set(id, resolve);
      input.write(new TextEncoder().encode(`${line}\n`)).catch(reject);
    });
  return {
    pid: child.pid,
    send,
    async call(method: string, params?: unknown, cluster?: unknown) {
      const id = ++lastId;
      const { result, error } = await send(JSON.stringify({ id, cluster, method, params }), id);
      if (error !== undefined) throw new Error(error);
      return result;
    },
    async [Symbol.asyncDispose]() {
      await input.close();
      await Promise.all([child.status, ended]);
    },
  };
}

export async function startTestBroker(options: object = {}, command?: readonly string[]) {
  const process = spawnTestBroker(command);
  const started = await process.call("start", options).catch(async (error) => {
    await process[Symbol.asyncDispose]();
    throw error;
  });
  return { ...process, ...withCommands(started) };
}

let lastCluster = 0;

/** Starts one more cluster in a process. */
export async function startCluster(process, options: object = {}) {
  const cluster = ++lastCluster;
  const call = (method: string, params?: unknown) => process.call(method, params, cluster);
  return { ...withCommands(await call("start", options)), call, [Symbol.asyncDispose]: () => call("stop") };
}

function withCommands(started) {
  const { bootstrap } = started;
  return {
    ...started,
    port: Number(started.brokers[0].split(":")[1]),
    admin: (line: string) => adminText(`${line} --bootstrap ${bootstrap} --timeout 60`),
    kaas: (line: string, ...input: string[]) => startCommand(bootstrap, line, input).output(),
  };
}
