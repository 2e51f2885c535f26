/**
 * How soon the partitions of a leader are served again that was killed or has fallen silent, and how long a takeover takes
 * by the bytes that were written since the last clean stop.
 */

import { Command } from "@commander-js/extra-typings";
import { systemClock } from "../../lib/base/clock.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../lib/storage/partition_log.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { noSession } from "../../tests/support/volumes/no_session.ts";
import { Brokers, type ClusterMember } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { numberFlag, roundsFlag } from "../support/flags.ts";
import { SteadyProducer } from "../support/steady_producer.ts";
import { median, pause } from "../support/tools.ts";

const SESSION_MS = 3000;

export const lostLeadersBenchmark = new Command("lost-leaders")
  .description("Failover time after a leader is killed or hangs; takeover time by log size")
  .addOption(roundsFlag(10))
  .addOption(numberFlag("--megabytes <n>", "size of the largest log", 1024))
  .action(async ({ rounds, megabytes: maxMegabytes }) => {
    const brokers = await Brokers.open({ kafka: "" });
    try {
      console.log(
        `| ${rounds} times, sessions of ${SESSION_MS} ms | served again after ms, median | at most |\n|---|---|---|`,
      );
      const members = await brokers.kaasCluster("kaas", 3, [`broker.session.timeout.ms=${SESSION_MS}`]);
      await createTopic(members[0], "lost", 1);
      for (const [what, signal] of [["killed", "SIGKILL"], ["silent", "SIGSTOP"]] as const) {
        const gaps: number[] = [];
        for (let round = 0; round < rounds; round++) gaps.push(await loseLeader(members, signal));
        console.log(`| ${what} | ${median(gaps).toFixed(0)} | ${Math.max(...gaps).toFixed(0)} |`);
      }
      console.log("\n| bytes never closed | takeover ms, median | read MB |\n|---|---|---|");
      for (const megabytes of [1, 16, 64, 256, 1024].filter((size) => size <= maxMegabytes)) {
        const takeovers: Takeover[] = [];
        for (let round = 0; round < 3; round++) {
          takeovers.push(await takeOverCrashed(brokers.folder("crashed"), megabytes));
        }
        const [ms, readMb] = [({ ms }: Takeover) => ms, ({ readMb }: Takeover) => readMb].map((of) =>
          takeovers.map(of)
        );
        console.log(`| ${megabytes} MB | ${median(ms).toFixed(0)} | ${median(readMb).toFixed(0)} |`);
      }
    } finally {
      await brokers.stop();
    }
  });

/** Resolves to the longest time between two acknowledgements; the broker runs again then. */
async function loseLeader(members: readonly ClusterMember[], signal: "SIGKILL" | "SIGSTOP"): Promise<number> {
  const producer = new SteadyProducer(members, "lost", 0);
  const running = producer.run();
  await producer.acknowledges(50);
  // At any point between two renewals.
  await pause(Math.random() * SESSION_MS / 4);
  const { leader } = producer;
  const from = performance.now();
  Deno.kill(leader.pid, signal);
  while (producer.leaderId < 0 || producer.leader === leader) await pause(2);
  await producer.acknowledges(10);
  const gap = producer.longestGap(from, performance.now());
  producer.stop();
  await running;
  if (signal === "SIGSTOP") leader.kill();
  await leader.restart();
  return gap;
}

interface Takeover {
  readonly ms: number;
  readonly readMb: number;
}

/** Takes a partition over in this process that was written to and never closed. */
async function takeOverCrashed(folder: string, megabytes: number): Promise<Takeover> {
  const options = { config: defaultLogConfig, clock: systemClock };
  const crashed = await PartitionLog.takeOver(realDisk, folder, { barrier: noSession, ...options, leaderEpoch: 0 });
  const value = crypto.getRandomValues(new Uint8Array(60_000));
  for (let bytes = 0; bytes < megabytes * 1e6; bytes += value.length) {
    crashed.append(buildBatch({ timestamp: Date.now(), records: [{ value }] }), Date.now());
    if (bytes % (16 * value.length) === 0) await crashed.flush();
  }
  await crashed.flush();
  await crashed.abandon();
  const began = performance.now();
  const log = await PartitionLog.takeOver(realDisk, folder, { barrier: noSession, ...options, leaderEpoch: 1 });
  const ms = performance.now() - began;
  await log.abandon();
  await Deno.remove(folder, { recursive: true });
  return { ms, readMb: log.report.scannedBytes / 1e6 };
}
