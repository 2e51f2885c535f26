/** A first producer and a first consumer, with the defaults of clients and broker, and a topic that does not exist yet. */

import assert from "node:assert/strict";
import { clientCommand, type Part } from "../../support/clients/toolchain.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";

const pairs: readonly (readonly [part: Part, producer: string, consumer: string])[] = [
  ["first-node", "kafkajs-producer", "kafkajs-consumer"],
  ["first-node", "nestjs-client", "nestjs-service"],
  ["first-go", "kafka-go-writer", "kafka-go-reader"],
  ["first-go", "sarama-producer", "sarama-group"],
  ["first-go", "sarama-producer", "sarama-consumer"],
];

/** Starts a program. Disposing of the result kills it. */
function start([command, ...args]: readonly string[]) {
  const child = new Deno.Command(command, { args, stdout: "piped", stderr: "piped" }).spawn();
  let output = "";
  let hasEnded = false;
  const collect = async (stream: ReadableStream<Uint8Array<ArrayBuffer>>) => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) output += text;
  };
  const ended = Promise.all([child.status, collect(child.stdout), collect(child.stderr)]).finally(() =>
    hasEnded = true
  );
  return {
    /** Waits until the program prints this line. */
    async prints(line: string): Promise<void> {
      const hasPrinted = () => output.split("\n").includes(line);
      await until(() => hasEnded || hasPrinted(), `${line} from ${args.join(" ")}`);
      assert.ok(hasPrinted(), output);
    },
    async succeeds(): Promise<void> {
      assert.equal((await ended)[0].code, 0, output);
      assert.doesNotMatch(output, /Response Metadata/, "KafkaJS logs each error that it retries");
    },
    async [Symbol.asyncDispose]() {
      if (!hasEnded) child.kill("SIGKILL");
      await ended;
    },
  };
}

Deno.test("First programs work on a missing topic, whichever starts first", async (t) => {
  const broker = await startBroker();
  await using _ = { [Symbol.asyncDispose]: broker.stop };
  for (const [part, producer, consumer] of pairs) {
    const command = clientCommand(part);
    for (const first of [producer, consumer]) {
      const run = (program: string) => start([...command!, program, broker.bootstrap, `${consumer}.${first}`]);
      await t.step({
        name: `${producer} and ${consumer}, ${first} first`,
        ignore: command === null,
        async fn() {
          if (first === producer) await run(producer).succeeds();
          await using consuming = run(consumer);
          if (first === consumer) await consuming.prints("ready").then(() => run(producer).succeeds());
          await consuming.prints("hello");
          await consuming.succeeds();
        },
      });
    }
  }
});
