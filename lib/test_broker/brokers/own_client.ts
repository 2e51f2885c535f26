/** The client of the test's own calls. It calls the handlers directly, so no fault, login or address is in its way. */

import { RegistryClient } from "../../admin/schemas/client.ts";
import { finishesWithin, systemClock } from "../../base/clock.ts";
import { BROKER_PRINCIPAL } from "../../base/principal.ts";
import { ConnectionFailure } from "../../network/client/connection.ts";
import type { Brokers as Reachable } from "../../network/client/leaders.ts";
import { ConnectionWaits } from "../../network/server/connection_waits.ts";
import { DeferredReply, ReplyWithRelease, type RequestContext } from "../../network/server/handler.ts";
import { decode, encode } from "../../protocol/codec.ts";
import { metadataRequest, metadataResponse } from "../../protocol/messages/metadata.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { type Message, type ValueOf, ZERO_UUID } from "../../protocol/schema.ts";
import { Writer } from "../../protocol/writer.ts";
import type { Brokers } from "./brokers.ts";

const CHECK_MS = 100;

export class OwnClient implements Reachable {
  readonly timeoutMs = 60_000;
  readonly registry: RegistryClient = new RegistryClient(async (call) => {
    const { nodeId, schemas } = this.brokers.any;
    const caller = { principal: BROKER_PRINCIPAL, clientHost: "127.0.0.1" };
    return await this.#whileRunning(nodeId, schemas.service().then((service) => service.call(call, caller)));
  });

  constructor(private readonly brokers: Brokers) {}

  metadata(topics: readonly string[]): Promise<ValueOf<typeof metadataResponse>> {
    return this.any(metadataRequest, metadataResponse, {
      topics: topics.map((name) => ({ name, topicId: ZERO_UUID })),
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: false,
    });
  }

  any<Input, Value>(request: Message<unknown, Input>, response: Message<Value, unknown>, value: Input): Promise<Value> {
    return this.node(this.brokers.any.nodeId, request, response, value);
  }

  async node<Input, Value>(
    nodeId: number,
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value> {
    const running = this.brokers.running.get(nodeId);
    if (running === undefined) throw new ConnectionFailure(`broker ${nodeId} is not running`);
    const { apiKey, maxVersion: apiVersion } = request;
    const context: RequestContext = {
      apiKey,
      apiVersion,
      correlationId: 0,
      clientId: "kaas-admin",
      listener: running.internals.broker.listeners[0],
      clientHost: "127.0.0.1",
      principal: BROKER_PRINCIPAL,
      connectionId: 0,
      connectionState: { softwareName: null, softwareVersion: null, waits: new ConnectionWaits() },
      signal: new AbortController().signal,
      throttle() {},
    };
    const call = async () => {
      const handler = running.handlers.find((one) => one.request.apiKey === apiKey)!;
      let reply = await handler.handle(transmitted(request, apiVersion, value), context);
      while (reply instanceof DeferredReply) reply = await reply.reply;
      const received = transmitted(response, apiVersion, reply instanceof ReplyWithRelease ? reply.response : reply);
      if (reply instanceof ReplyWithRelease) reply.release();
      return received;
    };
    return await this.#whileRunning(nodeId, call());
  }

  /** A broker that crashes meanwhile never answers. */
  async #whileRunning<T>(nodeId: number, calling: Promise<T>): Promise<T> {
    const running = this.brokers.running.get(nodeId);
    for (let waitedMs = 0; !await finishesWithin(systemClock, CHECK_MS, calling); waitedMs += CHECK_MS) {
      if (this.brokers.running.get(nodeId) === running && waitedMs < this.timeoutMs) continue;
      throw new ConnectionFailure(`broker ${nodeId} does not answer`);
    }
    return await calling;
  }
}

/** Returns a value as its receiver would get it: with all defaults, and with bytes of its own. */
function transmitted<Value, Input>(message: Message<Value, Input>, version: number, value: Input): Value {
  const writer = new Writer();
  encode(message, version, value, writer);
  return decode(message, version, concatenate(writer.finish()));
}
