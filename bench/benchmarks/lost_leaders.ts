/** How soon a partition is served again after its leader was killed, or has fallen silent. */

import { Command } from "@commander-js/extra-typings";
import { Brokers, type ClusterMember } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { roundsFlag } from "../support/flags.ts";
import { SteadyProducer } from "../support/steady_producer.ts";
import { median, pause } from "../support/tools.ts";

const SESSION_MS = 3000;

export const lostLeadersBenchmark = new Command("lost-leaders")
  .description("Failover time after a leader is killed or hangs")
  .addOption(roundsFlag(10))
  .action(async ({ rounds }) => {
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
