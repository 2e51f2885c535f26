/**
 * Counts the traffic of each client of this broker, for DescribeClients. A client is all connections with the same user,
 * client ID, address and library, so one that connects anew for each record still adds up.
 */

import type { Clock } from "../../base/clock.ts";
import type { Principal } from "../../base/principal.ts";
import type { ConnectionState, RequestContext } from "../../network/server/handler.ts";
import type { Output } from "../../operations/table.ts";
import { Flow, type Rates } from "./flow.ts";

/** Clients choose their IDs. At this many, the quietest are forgotten, and further ones are counted as {@link OTHERS}. */
export const MAX_CLIENTS = 10_000;
/** Topics of all clients together. */
const MAX_TOPICS = 100_000;
const MAX_NAME_LENGTH = 128;
/** How long a client is listed after it has gone, and a topic after the client's last use of it. */
const KEPT_MS = 60_000;
/** How long a throttle time is reported after it has passed. */
const THROTTLE_KEPT_MS = 10_000;

type Identity = [user: string, clientId: string, address: string, library: string];

const OTHERS = JSON.stringify(["", "(others)", "", ""] satisfies Identity);

/** A client's use of a topic. */
class TopicUse extends Flow {
  usedMs = 0;
}

class Client {
  /** All requests and responses. */
  readonly flow = new Flow();
  /** Only records. */
  readonly topics = new Map<string, TopicUse>();
  seenMs = 0;
  throttleMs = 0;
  throttledUntilMs = -Infinity;
  isForgotten = false;

  get bytesPerSecond(): number {
    return this.flow.bytesInPerSecond + this.flow.bytesOutPerSecond;
  }
}

/** The client of a connection's latest request. */
interface Attribution {
  readonly client: Client;
  readonly principal: Principal;
  readonly clientId: string | null;
  readonly softwareName: string | null;
}

export class ClientTraffic {
  /** By the JSON of their {@link Identity}, which unlike a slice does not keep an overlong ID in memory. */
  readonly #clients = new Map<string, Client>();
  readonly #connections = new Map<ConnectionState, Attribution>();
  #topicCount = 0;
  /** The time of the last measurement, which is precise enough and spares each request a look at the clock. */
  #nowMs: number;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {
    this.#nowMs = clock.monotonicMs();
  }

  /** Counts a request and its response. */
  answered(context: RequestContext, requestBytes: number, responseBytes: number, throttleMs: number): void {
    if (context.principal.isBroker) return;
    const client = this.#clientOf(context);
    client.flow.bytesIn += requestBytes;
    client.flow.bytesOut += responseBytes;
    if (throttleMs === 0) return;
    client.throttleMs = throttleMs;
    client.throttledUntilMs = this.clock.monotonicMs() + throttleMs;
  }

  /** Counts records that a client has written to an existing topic, or read from it. */
  used(context: RequestContext, topic: string, bytesIn: number, bytesOut: number): void {
    if (context.principal.isBroker) return;
    const { topics } = this.#clientOf(context);
    let use = topics.get(topic);
    if (use === undefined) {
      // Topics that are only polled leave half of the room to those with records.
      if (this.#topicCount >= (bytesIn + bytesOut > 0 ? MAX_TOPICS : MAX_TOPICS / 2)) return;
      this.#topicCount++;
      topics.set(topic, use = new TopicUse());
    }
    use.bytesIn += bytesIn;
    use.bytesOut += bytesOut;
    use.usedMs = this.#nowMs;
  }

  /** Updates the rates, `seconds` after the last time, and forgets what is gone. */
  measure(seconds: number): void {
    const nowMs = this.#nowMs = this.clock.monotonicMs();
    for (const [connection, { client }] of this.#connections) {
      client.seenMs = nowMs;
      if (connection.waits.isClosed) this.#connections.delete(connection);
    }
    for (const [key, client] of this.#clients) {
      client.flow.measure(seconds);
      for (const [topic, use] of client.topics) {
        use.measure(seconds);
        if (nowMs - use.usedMs < KEPT_MS) continue;
        client.topics.delete(topic);
        this.#topicCount--;
      }
      if (nowMs - client.seenMs >= KEPT_MS) this.#forget(key, client);
    }
    if (this.#clients.size < MAX_CLIENTS) return;
    const quietest = [...this.#clients].sort(([, a], [, b]) => a.bytesPerSecond - b.bytesPerSecond);
    for (const [key, client] of quietest.slice(0, MAX_CLIENTS / 10)) this.#forget(key, client);
  }

  /** Lists all clients with all their traffic, or those of a topic with the records of that topic. */
  list(ofTopic: string | null): Output<"DescribeClients"> {
    const nowMs = this.clock.monotonicMs();
    const open = this.#connections.entries().filter(([{ waits }]) => !waits.isClosed);
    const connections = Map.groupBy(open, ([, { client }]) => client);
    const busiest = (a: Rates, b: Rates): number =>
      b.bytesInPerSecond + b.bytesOutPerSecond - a.bytesInPerSecond - a.bytesOutPerSecond;
    return [...this.#clients].flatMap(([key, client]) => {
      const flow = ofTopic === null ? client.flow : client.topics.get(ofTopic);
      if (flow === undefined) return [];
      const [user, clientId, address, library]: Identity = JSON.parse(key);
      return {
        user,
        clientId,
        address,
        library,
        connections: connections.get(client)?.length ?? 0,
        bytesInPerSecond: flow.bytesInPerSecond,
        bytesOutPerSecond: flow.bytesOutPerSecond,
        throttleMs: nowMs < client.throttledUntilMs + THROTTLE_KEPT_MS ? Math.ceil(client.throttleMs) : 0,
        topics: [...client.topics].sort(([, a], [, b]) => busiest(a, b)).map(([topic]) => topic),
      };
    });
  }

  #clientOf(context: RequestContext): Client {
    const { principal, clientId, connectionState, connectionState: { softwareName, softwareVersion } } = context;
    const last = this.#connections.get(connectionState);
    const isSame = last?.principal === principal && last.clientId === clientId && last.softwareName === softwareName;
    if (isSame && !last.client.isForgotten) return last.client;
    const library = softwareName === null ? "" : `${softwareName} ${softwareVersion}`;
    const identity: Identity = [principal.name, clientId ?? "", context.clientHost, library];
    let key = JSON.stringify(identity.map((text) => text.slice(0, MAX_NAME_LENGTH)));
    if (this.#clients.size >= MAX_CLIENTS && !this.#clients.has(key)) key = OTHERS;
    const client = this.#clients.get(key) ?? new Client();
    this.#clients.set(key, client);
    client.seenMs = this.#nowMs;
    // A client that found no room asks again with its next request.
    if (key !== OTHERS) this.#connections.set(connectionState, { client, principal, clientId, softwareName });
    return client;
  }

  #forget(key: string, client: Client): void {
    client.isForgotten = true;
    this.#topicCount -= client.topics.size;
    client.topics.clear();
    this.#clients.delete(key);
  }
}
