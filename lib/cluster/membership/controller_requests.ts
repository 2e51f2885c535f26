/** A broker's requests to the controller. Each is written to the broker's lease; then the controller is woken. */

import { brokerName } from "./broker_record.ts";
import type { Membership } from "./membership.ts";

/** The brokers that an operator chose to lead a partition. */
export interface ChosenLeader {
  readonly topic: string;
  readonly partition: number;
  /** Node ids, the preferred leader first. */
  readonly replicas: readonly number[];
}

/** Every method resolves when the request is written. The controller carries it out later. */
export class ControllerRequests {
  /** Called after each request, to wake the controller before its next poll. */
  onRequest: () => void = () => {};

  constructor(private readonly membership: Membership) {}

  /** Gives up partitions or shards, so that they are assigned again under a new epoch. */
  release(...released: Parameters<Membership["release"]>): Promise<void> {
    return this.#send(this.membership.release(...released));
  }

  /** Requests leaders for partitions. */
  chooseLeaders(chosen: readonly ChosenLeader[]): Promise<void> {
    const leaders = chosen.map(({ topic, partition, replicas }) => ({
      topic,
      partition,
      broker: brokerName(replicas[0]),
      ...(replicas.length > 1 && { replicas: replicas.map(brokerName) }),
    }));
    return this.#send(this.membership.chooseLeaders(leaders));
  }

  /** The number of requested leaders that no assignment has yet. */
  get pendingChoices(): number {
    return this.membership.pendingChoices;
  }

  /** Reports that a topic was created, altered or deleted on the volume. */
  topicChanged(name: string): Promise<void> {
    return this.#send(this.membership.topicChanged(name));
  }

  /** Requests that all partitions and shards move to other brokers. */
  drain(): Promise<void> {
    return this.#send(this.membership.drain(true));
  }

  async #send(written: Promise<unknown>): Promise<void> {
    await written;
    this.onRequest();
  }
}
