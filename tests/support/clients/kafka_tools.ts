/** Kafka's command-line tools, as the scripts in its bin/ folder start them. */

import { clientCommand } from "./toolchain.ts";

export const mainClasses = {
  "kafka-acls": "org.apache.kafka.tools.AclCommand",
  "kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
  "kafka-client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
  "kafka-cluster": "org.apache.kafka.tools.ClusterTool",
  "kafka-configs": "org.apache.kafka.tools.ConfigCommand",
  "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
  "kafka-console-producer": "org.apache.kafka.tools.ConsoleProducer",
  "kafka-console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
  "kafka-consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
  "kafka-consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
  "kafka-delegation-tokens": "org.apache.kafka.tools.DelegationTokenCommand",
  "kafka-delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
  "kafka-dump-log": "org.apache.kafka.tools.DumpLogSegments",
  "kafka-e2e-latency": "org.apache.kafka.tools.EndToEndLatency",
  "kafka-features": "org.apache.kafka.tools.FeatureCommand",
  "kafka-get-offsets": "org.apache.kafka.tools.GetOffsetShell",
  "kafka-groups": "org.apache.kafka.tools.GroupsCommand",
  "kafka-leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
  "kafka-log-dirs": "org.apache.kafka.tools.LogDirsCommand",
  "kafka-metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
  "kafka-producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
  "kafka-share-consumer-perf-test": "org.apache.kafka.tools.ShareConsumerPerformance",
  "kafka-share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
  "kafka-reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
  "kafka-topics": "org.apache.kafka.tools.TopicCommand",
  "kafka-streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
  "kafka-transactions": "org.apache.kafka.tools.TransactionsCommand",
} as const;

export type KafkaTool = keyof typeof mainClasses;

export interface ToolOutput {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** These tools read stdin, or finish their work in a shutdown hook. */
const needOwnJvm: readonly KafkaTool[] = [
  "kafka-console-consumer",
  "kafka-console-share-consumer",
  "kafka-console-producer",
];

/** JVMs that run `Tools.java` and wait for the next tool. They end when this process closes their stdin. */
const idleJvms: Deno.ChildProcess[] = [];

/** Runs a tool to its end, with `input` as its stdin. */
export function runTool(tool: KafkaTool, args: readonly string[], input = ""): Promise<ToolOutput> {
  const words = [mainClasses[tool], ...args];
  return input !== "" || needOwnJvm.includes(tool) ? runInOwnJvm(words, input) : runInSharedJvm(words);
}

function startJvm(words: readonly string[], stderr: "piped" | "inherit"): Deno.ChildProcess {
  const [program, ...args] = [...clientCommand("kafka-tools")!, ...words];
  return new Deno.Command(program, { args, stdin: "piped", stdout: "piped", stderr }).spawn();
}

async function runInSharedJvm(words: readonly string[]): Promise<ToolOutput> {
  const jvm = idleJvms.pop() ?? startJvm(["kaas.tests.Tools"], "inherit");
  await new Blob([JSON.stringify(words), "\n"]).stream().pipeTo(jvm.stdin, { preventClose: true });
  const decoder = new TextDecoder();
  let line = "";
  for await (const bytes of jvm.stdout.values({ preventCancel: true })) {
    line += decoder.decode(bytes, { stream: true });
    if (line.endsWith("\n")) break;
  }
  if (!line.endsWith("\n")) throw new Error(`${words[0]} ended the shared JVM, and needs one of its own`);
  idleJvms.push(jvm);
  return JSON.parse(line);
}

async function runInOwnJvm(words: readonly string[], input: string): Promise<ToolOutput> {
  const child = startJvm(words, "piped");
  const writer = child.stdin.getWriter();
  // A tool may exit without reading its input.
  await writer.write(new TextEncoder().encode(input)).catch(() => {});
  await writer.close().catch(() => {});
  const { code, stdout, stderr } = await child.output();
  const text = new TextDecoder();
  return { code, stdout: text.decode(stdout), stderr: text.decode(stderr) };
}

/** Runs a tool that must succeed, and returns what it printed to stdout. */
export async function tool(tool: KafkaTool, args: readonly string[], input = ""): Promise<string> {
  const { code, stdout, stderr } = await runTool(tool, args, input);
  if (code !== 0) throw new Error(`${tool} ${args.join(" ")} ended with ${code}:\n${stdout}\n${stderr}`);
  return stdout;
}
