/**
 * Members of both protocols join, change their subscriptions, leave and time out, and expiry runs after every step, in
 * the middle of rebalances too. An offset must stay until its commit and its topic's last subscriber are both older
 * than the retention time, and must go then, but never during a classic rebalance.
 */

import assert from "node:assert/strict";
import { type Model, runModel } from "../../../quick/coordinator/simulation/groups/model_seeds.ts";
import { join } from "../../../support/groups/consumer_group_world.ts";
import { GroupWorld, markerOf, membershipOf, subscriptionTo } from "../../../support/groups/group_world.ts";
import type { SeededRandom } from "../../../support/simulation/seeded_random.ts";

const GROUP = "g";
const TOPICS = ["x", "y", "z"];
const RETENTION_MS = 30_000;

class ExpiryModel implements Model {
  readonly history: string[] = [];
  /** For each topic with an offset: the earliest and latest time at which its retention may have started. */
  readonly #starts = new Map<string, { earliestMs: number; latestMs: number }>();
  #lastMemberMs = -Infinity;

  constructor(readonly world: GroupWorld, readonly random: SeededRandom, readonly disturbance: "crash" | "jump") {
    for (const topic of TOPICS) world.topics.set(topic, 1);
  }

  async step(): Promise<void> {
    const { world, random } = this;
    const action = random.pick([
      "classic",
      "consumer",
      "sync",
      "leave",
      "leave",
      "commit",
      "pass",
      "pass",
      this.disturbance,
    ]);
    const fromMs = world.clock.monotonicMs();
    const before = this.#members();
    // A crash undoes an unfinished classic rebalance, with the subscriptions that it brought.
    const isUndone = action === "crash" && world.stateOf(GROUP)?.endsWith("Rebalance");
    await this.#act(action);
    const present = TOPICS.filter((topic) => world.committed(GROUP, 0, topic) !== null);
    await world.groups.expire();
    const nowMs = world.clock.monotonicMs();
    const after = this.#members();
    this.history.push(`${nowMs} ${action}: ${world.groups.list()[0]?.state} [${after.map((one) => one.clientId)}]`);
    if (before.length > 0) this.#lastMemberMs = nowMs;
    const isRebalancing = world.stateOf(GROUP)?.endsWith("Rebalance");
    for (const [topic, start] of this.#starts) {
      const [was, is] = [before, after].map((members) => members.some(({ clientId }) => clientId.includes(topic)));
      if (was || is) start.latestMs = nowMs;
      if (was && !is && !isUndone) start.earliestMs = fromMs;
      if (world.committed(GROUP, 0, topic) === null) {
        assert.ok(!is && nowMs >= start.earliestMs + RETENTION_MS, `${topic} was in use at ${start.earliestMs}`);
        assert.ok(!isRebalancing || !present.includes(topic), `${topic} expired during a rebalance`);
        this.#starts.delete(topic);
      } else if (!isRebalancing) {
        const latestMs = after.length > 0 ? start.latestMs : Math.max(start.latestMs, this.#lastMemberMs);
        assert.ok(nowMs < latestMs + RETENTION_MS, `${topic} is unused since ${latestMs}`);
      }
    }
  }

  end(): Promise<void> {
    return this.world.stop();
  }

  /** A member's client id names its topics. */
  #members() {
    return this.world.membersOf(GROUP);
  }

  async #act(action: string): Promise<void> {
    const { world, random } = this;
    const topicNames = TOPICS.filter(() => random.chance(0.35));
    const clientId = topicNames.join("+");
    const id = random.pick(["", ...this.#members().map(({ memberId }) => memberId)]);
    if (action === "classic") {
      const instance = random.chance(0.3) ? "i" : null;
      await world.join(GROUP, {
        id,
        instance,
        clientId,
        protocols: { range: subscriptionTo(...topicNames) },
        sessionMs: 70_000,
      });
    } else if (action === "consumer") await join(world, random.pick(["a", "b"]), { topicNames, clientId });
    else if (action === "sync") await this.#finishRebalance();
    else if (action === "leave") await world.leave(GROUP, id);
    else if (action === "commit") await this.#commit(random.pick(TOPICS));
    else if (action === "pass") await world.pass(random.below(25_000));
    else if (action === "crash") await world.crash();
    else world.jumpWall();
  }

  async #finishRebalance(): Promise<void> {
    const joins = [];
    for (const { memberId: id, clientId } of this.world.groups.describe(GROUP)?.members ?? []) {
      const protocols = { range: subscriptionTo(...TOPICS.filter((topic) => clientId.includes(topic))) };
      joins.push(await this.world.join(GROUP, { id, clientId, protocols, sessionMs: 70_000 }));
    }
    for (const asked of joins) if (!asked.isWaiting) await this.world.sync(GROUP, membershipOf(asked.reply));
  }

  /** Uses a transaction, which needs no membership. */
  async #commit(topic: string): Promise<void> {
    await this.world.commit(GROUP, { 0: 1 }, { topic, producerId: 1 });
    await this.world.groups.applyMarker(markerOf(1, true));
    const nowMs = this.world.clock.monotonicMs();
    this.#starts.set(topic, { earliestMs: nowMs, latestMs: nowMs });
  }
}

// Not both at once: only the wall clock can carry an age across a restart.
for (const [disturbance, title] of [["crash", "brokers crash"], ["jump", "the wall clock jumps"]] as const) {
  Deno.test(`Committed offsets are kept for the retention time after their last subscriber leaves, while ${title}`, () =>
    runModel(100, 150, async (random) => {
      const world = await GroupWorld.start({
        seed: random.below(2 ** 31),
        settings: { offsetRetentionMs: RETENTION_MS },
      });
      return new ExpiryModel(world, random, disturbance);
    }));
}
