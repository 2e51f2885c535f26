/**
 * Plain commits, transactional commits, markers and deletions, several at a time, while the machine stops at any disk
 * call. The coordinator must show what a reader of one log of these changes would: the last write wins.
 */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { GroupWorld, markerOf } from "../../../../support/groups/group_world.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { type Model, runModel } from "./model_seeds.ts";

const GROUP = "g";
const PLACES = [{ topic: "t", partition: 0 }, { topic: "t", partition: 1 }, { topic: "u", partition: 0 }];
const KINDS = ["commit", "hold", "hold", "hold", "publish", "publish", "abort"] as const;
const DELETIONS = ["delete offset", "delete topic", "delete group"] as const;

interface Change {
  readonly kind: typeof KINDS[number] | typeof DELETIONS[number];
  readonly place: typeof PLACES[number];
  readonly producerId: number;
  readonly offset: number;
}

/** Returns each place's offset, and whether it is unstable. */
function replay(log: readonly Change[]): string {
  return JSON.stringify(PLACES.map((own) => {
    let writes: { offset: number; heldBy: number | null }[] = [];
    for (const { kind, place, producerId, offset } of log) {
      if (kind === "publish") writes = writes.map((one) => one.heldBy === producerId ? { ...one, heldBy: null } : one);
      else if (kind === "abort") writes = writes.filter(({ heldBy }) => heldBy !== producerId);
      else if (kind === "delete group" || (kind === "delete topic" && place.topic === own.topic)) writes = [];
      else if (place !== own) continue;
      else if (kind === "delete offset") writes = [];
      else writes.push({ offset, heldBy: kind === "hold" ? producerId : null });
    }
    return [writes.findLast(({ heldBy }) => heldBy === null)?.offset, writes.some(({ heldBy }) => heldBy !== null)];
  }));
}

class OrderModel implements Model {
  readonly history: string[] = [];
  /** The logs that explain all that was seen. A crash leaves open how many unanswered changes were written. */
  #logs: Change[][] = [[]];

  constructor(readonly world: GroupWorld, readonly random: SeededRandom) {}

  async step(): Promise<void> {
    const { world, random } = this;
    const crashes = random.chance(0.1);
    if (crashes) world.disk.crashAfter(world.disk.operations + random.between(1, 5));
    world.jumpWall();
    const changes: Change[] = [];
    const answers: Promise<boolean>[] = [];
    for (let left = random.between(1, 4); left > 0; left--) {
      const kind = random.chance(0.15) ? random.pick(DELETIONS) : random.pick(KINDS);
      const change = { kind, place: random.pick(PLACES), producerId: random.below(3), offset: random.below(1e6) };
      this.history.push(JSON.stringify(change));
      changes.push(change);
      answers.push(this.#send(change).then((outcome) => [outcome].flat()[0] === ErrorCode.NONE));
      for (let turns = random.below(8); turns > 0; turns--) await null;
    }
    const answered = (await Promise.all(answers)).lastIndexOf(true) + 1;
    this.history.push(crashes ? `crash after ${answered} answers` : "all answered");
    if (crashes) await world.crash();
    const lengths = [...Array(changes.length + 1).keys()].slice(crashes ? answered : -1);
    const possible = this.#logs.flatMap((log) => lengths.map((length) => [...log, ...changes.slice(0, length)]));
    const seen = JSON.stringify(PLACES.map(({ topic, partition }) => [
      world.committed(GROUP, partition, topic),
      world.groups.isUnstable(GROUP, topic, partition),
    ]));
    this.#logs = possible.filter((log) => replay(log) === seen);
    if (this.#logs.length === 0) assert.equal(seen, replay(possible[0]));
  }

  end(): Promise<void> {
    return this.world.stop();
  }

  #send({ kind, place, producerId, offset }: Change): Promise<unknown> {
    const { world, world: { groups } } = this;
    if (kind === "publish" || kind === "abort") return groups.applyMarker(markerOf(producerId, kind === "publish"));
    if (kind === "delete offset") return groups.deleteOffsets(GROUP, [place]);
    if (kind === "delete topic") return groups.topicDeleted(place.topic);
    if (kind === "delete group") return groups.deleteGroup(GROUP);
    const options = { topic: place.topic, producerId: kind === "hold" ? producerId : undefined };
    return world.commit(GROUP, { [place.partition]: offset }, options);
  }
}

Deno.test("The last written offset wins under random commits, transaction markers, deletions and crashes", () =>
  runModel(200, 30, async (random) => new OrderModel(await GroupWorld.start({ seed: random.below(2 ** 31) }), random)));
