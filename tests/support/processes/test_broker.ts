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
  const lines = createInterface({ input: Readable.from(child.stdout) })[Symbol.asyncIterator]();
  const send = async (line: string) => {
    await input.write(new TextEncoder().encode(`${line}\n`));
    return JSON.parse((await lines.next()).value);
  };
  return {
    pid: child.pid,
    send,
    async call(method: string, params?: unknown) {
      const { result, error } = await send(JSON.stringify({ method, params }));
      if (error !== undefined) throw new Error(error);
      return result;
    },
    async [Symbol.asyncDispose]() {
      await input.close();
      await Promise.all([child.status, lines.next()]);
    },
  };
}

export async function startTestBroker(options: object = {}, command?: readonly string[]) {
  const process = spawnTestBroker(command);
  const started = await process.call("start", options).catch(async (error) => {
    await process[Symbol.asyncDispose]();
    throw error;
  });
  const { bootstrap } = started;
  return {
    ...process,
    ...started,
    port: Number(started.brokers[0].split(":")[1]),
    admin: (line: string) => adminText(`${line} --bootstrap ${bootstrap} --timeout 60`),
    kaas: (line: string, ...input: string[]) => startCommand(bootstrap, line, input).output(),
  };
}
