/**
 * A group whose members come, go, freeze, lose answers, and speak either protocol, while topics change, the wall clock
 * jumps and the broker crashes, most often while the group changes its protocol. What must hold: no partition is read
 * by two members of the group at any time, nobody who behaves is thrown out or has a commit refused, and when all is
 * quiet every partition is read by one.
 */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { GroupWorld, NO_DELAY } from "../../../../support/groups/group_world.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { ClassicClient, ConsumerClient, GROUP, type ModelClient } from "./consumer_group_clients.ts";

const MAX_CLIENTS = 5;
const MAX_TOPICS = 3;
const SETTLED_TICKS = 120;

/** See the file's head. */
export class ConsumerGroupModel {
  readonly history: string[] = [];
  #clients: ModelClient[] = [];
  #made = 0;
  #topicsMade = 0;
  #isCalm = false;
  readonly #isCooperative: boolean;
  readonly #mixes: boolean;

  private constructor(readonly world: GroupWorld, readonly random: SeededRandom) {
    this.#isCooperative = random.chance(0.5);
    this.#mixes = random.chance(0.6);
  }

  static async start(random: SeededRandom): Promise<ConsumerGroupModel> {
    const settings = { consumer: { ...NO_DELAY.consumer, assignmentIntervalMs: random.pick([0, 1000]) } };
    const model = new ConsumerGroupModel(await GroupWorld.start({ seed: random.below(2 ** 31), settings }), random);
    model.#makeTopic();
    return model;
  }

  /** Something happens, everybody who runs does something, and a second or three go by. */
  async step(): Promise<void> {
    await this.#happen();
    await this.#everybodyActs();
    await this.#pass(this.random.between(500, 3000));
  }

  /** Nothing happens any more: all partitions find their readers. */
  async end(): Promise<void> {
    await this.#checkSettles();
    // The last event is a downgrade, so that no later rebalance makes up for what a crash loses of it.
    this.#isCalm = false;
    for (const client of this.#clients) if (client instanceof ConsumerClient) await this.#atRisk(() => client.leave());
    await this.#checkSettles();
    for (const client of this.#clients) await client.leave();
    await this.#pass(60_000);
    assert.ok([undefined, "Empty"].includes(this.#phase()), String(this.#phase()));
    assert.deepEqual(this.world.problems, []);
    await this.world.stop();
  }

  async #checkSettles(): Promise<void> {
    this.#isCalm = true;
    for (const client of this.#clients) {
      client.isFrozen = false;
      if (client instanceof ConsumerClient) client.calmDown();
    }
    for (let tick = 0; tick < SETTLED_TICKS; tick++) {
      await this.#everybodyActs();
      await this.#pass(1000);
    }
    const places = [...this.world.topics.names()].flatMap((name) =>
      Array.from({ length: this.world.topics.byName(name)!.partitionCount }, (_, at) => `${name}/${at}`)
    );
    const running = this.#clients.filter(({ isOver }) => !isOver);
    const read = running.flatMap(({ has }) => [...has]).filter((place) => places.includes(place));
    assert.deepEqual(read.sort(), running.length === 0 ? [] : places.sort());
    const sizes = running.map(({ has }) => has.size);
    if (running.every((client) => client instanceof ConsumerClient)) {
      assert.ok(running.length === 0 || this.#phase() === "Stable", String(this.#phase()));
    }
    this.#say(`at last ${sizes}`);
  }

  async #happen(): Promise<void> {
    const { random } = this;
    const client = this.#clients.length === 0 ? null : random.pick(this.#clients);
    switch (random.below(12)) {
      case 0:
      case 1:
      case 2:
        if (this.#clients.length < MAX_CLIENTS) this.#startClient();
        return;
      case 3:
        if (client !== null && !client.isFrozen) await this.#atRisk(() => client.leave());
        return;
      case 4:
        if (client !== null) this.#freeze(client, !client.isFrozen);
        return;
      case 5:
        // A process that is killed says nothing.
        if (client !== null && random.chance(0.3)) this.#kill(client);
        return;
      case 6:
        if (this.#topicCount() < MAX_TOPICS) this.#makeTopic();
        return;
      case 7:
        this.#changeTopic();
        return;
      case 8:
        if (random.chance(0.2)) await this.#pass(random.between(20_000, 50_000));
        return;
      case 9:
        if (random.chance(0.3)) await this.#crash();
        return;
      default:
    }
  }

  #startClient(): void {
    const name = `c${this.#made++}`;
    const log = (line: string) => this.#say(line);
    if (this.#mixes && this.random.chance(0.5)) {
      this.#clients.push(new ClassicClient(name, this.world, this.#isCooperative, log));
    } else {
      const instances = ["i", "j"].filter((one) =>
        !this.#clients.some((other) => other instanceof ConsumerClient && other.instance === one)
      );
      const instance = instances.length > 0 && this.random.chance(0.4) ? this.random.pick(instances) : null;
      this.#clients.push(new ConsumerClient(name, this.world, this.random, instance, log));
    }
    this.#say(`${name} starts`);
  }

  #freeze(client: ModelClient, isFrozen: boolean): void {
    this.#say(`${client.name} ${isFrozen ? "freezes" : "wakes"}`);
    client.isFrozen = isFrozen;
    if (client instanceof ConsumerClient) client.wasAway = true;
  }

  #kill(client: ModelClient): void {
    this.#say(`${client.name} is killed`);
    client.has.clear();
    client.isOver = true;
  }

  #makeTopic(): void {
    const name = `t${this.#topicsMade++}`;
    this.#say(`topic ${name}`);
    this.world.topics.set(name, this.random.between(1, 4));
  }

  #changeTopic(): void {
    const names = [...this.world.topics.names()];
    if (names.length === 0) return;
    const name = this.random.pick(names);
    this.#say(`topic ${name} changes`);
    if (names.length > 1 && this.random.chance(0.4)) this.world.topics.delete(name);
    else this.world.topics.set(name, this.world.topics.byName(name)!.partitionCount + 1);
  }

  async #crash(): Promise<void> {
    this.#say("crash");
    await this.world.crash();
    this.#disconnect();
  }

  /** Runs a client's action. The machine may stop while it writes what follows from that, or just after. */
  async #atRisk(action: () => Promise<void>): Promise<void> {
    const { world: { groups, disk }, random } = this;
    const typeBefore = groups.list()[0]?.type;
    const acting = action();
    const crashes = !this.#isCalm && random.chance(groups.list()[0]?.type === typeBefore ? 0.005 : 0.5);
    if (crashes) disk.crashAfter(disk.operations + random.between(1, 3));
    await acting;
    if (crashes) await this.#crash();
  }

  #disconnect(): void {
    for (const client of this.#clients) if (client instanceof ClassicClient) client.disconnected();
  }

  async #everybodyActs(): Promise<void> {
    const before = this.world.groups;
    for (const client of this.#shuffled()) {
      if (client.isFrozen || client.isOver) continue;
      await this.#atRisk(() => client.act());
      if (this.world.groups !== before) this.#disconnect();
      this.#check();
    }
    this.#clients = this.#clients.filter(({ isOver }) => !isOver);
  }

  #shuffled(): ModelClient[] {
    const clients = [...this.#clients];
    for (let at = clients.length - 1; at > 0; at--) {
      const other = this.random.below(at + 1);
      [clients[at], clients[other]] = [clients[other], clients[at]];
    }
    return clients;
  }

  async #pass(ms: number): Promise<void> {
    // Long times go by in pieces, in which everybody who runs is heard of.
    for (let left = ms; left > 0; left -= 3000) {
      this.world.jumpWall();
      await this.world.pass(Math.min(left, 3000));
      if (left > 3000) await this.#everybodyActs();
    }
  }

  /** Nothing is read by two members. */
  #check(): void {
    const members = new Set(this.world.membersOf(GROUP).map(({ memberId }) => memberId));
    const readers = new Map<string, ModelClient>();
    for (const client of this.#clients) {
      if (client.isOver || !members.has(client.id)) continue;
      for (const place of client.has) {
        if (this.world.topics.byName(place.split("/")[0]) === undefined) continue;
        const other = readers.get(place);
        assert.ok(other === undefined, `${place} is read by ${other?.name} and ${client.name}`);
        readers.set(place, client);
      }
    }
  }

  #phase(): string | undefined {
    assert.equal(this.world.groups.availability, ErrorCode.NONE);
    return this.world.groups.list().find(({ groupId }) => groupId === GROUP)?.state;
  }

  #topicCount(): number {
    return [...this.world.topics.names()].length;
  }

  #say(line: string): void {
    this.history.push(`${this.world.clock.monotonicMs()} ${line}`);
  }
}
