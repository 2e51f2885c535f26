/** A secured broker with an ordinary producer, and the loads with which other users try to take it down. */

import assert from "node:assert/strict";
import { describeGroupsRequest } from "../../../lib/protocol/messages/describe_groups.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { type Served, startServed } from "../../clients/console/served.ts";
import { batchOf, fetchedValues, WireClient } from "../brokers/wire_broker.ts";
import { LooseClient, plainUsers } from "../clients/loose_client.ts";
import { RawClient, requestFrame } from "../clients/raw_client.ts";
import { JOINING_THREAD } from "../groups/streams_group_world.ts";
import { scrape } from "../metrics/scrape.ts";
import { until } from "../processes/broker_process.ts";
import { freePort } from "../processes/ports.ts";
import { Pki } from "./pki.ts";
import { isServed } from "./sasl_steps.ts";

/** `nobody` has no ACL. `tenant` may use the topic `t`, and the groups and transactional ids that start with `t`. */
export const greedyUsers = ["nobody", "tenant"] as const;

export class BesiegedBroker implements AsyncDisposable {
  #acknowledged = 0;

  private constructor(
    readonly process: Served,
    readonly pki: Pki,
    readonly ports: { readonly sasl: number; readonly tls: number; readonly health: number },
    readonly admin: LooseClient,
    readonly ordinary: WireClient,
    readonly target: { readonly name: string; readonly topicId: string },
  ) {}

  static async start(settings: Record<string, string> = {}): Promise<BesiegedBroker> {
    const pki = new Pki();
    const ports = { sasl: freePort(), tls: freePort(), health: freePort() };
    const process = await startServed({
      flags: [
        `--listen=SASL_PLAINTEXT=127.0.0.1:${ports.sasl}`,
        `--listen=SSL=127.0.0.1:${ports.tls}`,
        `--health-listen=127.0.0.1:${ports.health}`,
      ],
      settings: {
        ...plainUsers("ordinary", "monitor", ...greedyUsers),
        "ssl.keystore.location": pki.path("broker.pem"),
        "ssl.truststore.location": pki.path("ca.crt"),
        "ssl.client.auth": "required",
        "delegation.token.secret.key": "key",
        "health.anonymous.enable": "true",
        ...settings,
      },
    });
    const admin = await LooseClient.connect(process.port);
    const topicId = await new WireClient(admin.raw).createTopic("t");
    const principal = "User:tenant";
    await admin.grant(
      { principal: "User:ordinary", name: "orders", operation: "All" },
      ...(["Read", "Write", "DescribeConfigs"] as const).map((operation) => ({ principal, operation })),
      ...(["group", "transactionalId"] as const).flatMap((type) => [
        { principal, type, patternType: "prefix", operation: "All" } as const,
        { principal: "User:ordinary", type, name: "orders", operation: "All" } as const,
      ]),
    );
    const ordinary = new WireClient((await LooseClient.connect(ports.sasl, "ordinary")).raw);
    await ordinary.createTopic("orders");
    return new BesiegedBroker(process, pki, ports, admin, ordinary, { name: "t", topicId });
  }

  /** Opens `count` connections as `user`, runs `use` on all concurrently, and closes them. */
  async as<T>(user: string, count: number, use: (client: LooseClient, index: number) => Promise<T>): Promise<T[]> {
    const clients = await Promise.all(Array.from({ length: count }, () => LooseClient.connect(this.ports.sasl, user)));
    return await Promise.all(clients.map(use)).finally(() => clients.forEach(({ raw }) => raw.close()));
  }

  /** Sends a frame on each connection. Resolves to how many were answered; the others were closed. */
  async flood(user: string, count: number, frame: Uint8Array): Promise<number> {
    const answered = await this.as(
      user,
      count,
      ({ raw }) => raw.sendBytes(frame).then(() => raw.receiveFrame()).then(Boolean, () => false),
    );
    return answered.filter(Boolean).length;
  }

  /** The ordinary client writes a record, which must be acknowledged. */
  async produce(padding = 0): Promise<void> {
    await this.ordinary.append("orders", batchOf([`${this.#acknowledged}`.padEnd(padding)]));
    this.#acknowledged++;
  }

  /** Calls `step` every few ms until the load has ended. */
  async during<T>(load: Promise<T>, step = () => this.produce()): Promise<T> {
    const ended = load.then(() => true, () => true);
    do await step(); while (!await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, 20))]));
    return await load;
  }

  /** Returns `kaas_memory_pool_NAME` of a pool. */
  async pool(pool: string, name = "used_bytes"): Promise<number> {
    return (await scrape(this.ports.health))[`kaas_memory_pool_${name}{pool="${pool}"}`];
  }

  /** The peak resident memory of the broker's process. */
  peakBytes(): number {
    return 1024 * Number(/VmHWM:\s*(\d+)/.exec(this.pki.run("cat", `/proc/${this.process.pid()}/status`))![1]);
  }

  /**
   * Checks that the session has held, that no memory stays charged, and that a SIGKILL loses no acknowledged record.
   */
  async verify(): Promise<void> {
    for (const pool of ["requests", "responses", "decompression", "console"]) {
      await until(async () => await this.pool(pool) === 0, `the pool for ${pool} to be empty`);
    }
    assert.equal(
      /.*(session (expired|revoked)|"level":"error").*/.exec(this.process.logs())?.[0].slice(0, 2000),
      undefined,
    );
    await this.process.kill();
    await this.process.restart();
    this.ordinary.client.close();
    this.ordinary.client = await RawClient.connect(this.process.port);
    await this.ordinary.opened("orders");
    for (let offset = 0; offset < this.#acknowledged;) {
      const values = fetchedValues((await this.ordinary.fetch("orders", offset)).records);
      assert.notEqual(values.length, 0, `offset ${offset} is lost`);
      for (const value of values) assert.equal(Number(value), offset++);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.admin.raw.close();
    this.ordinary.client.close();
    await this.process.stop();
    this.pki[Symbol.dispose]();
  }
}

/** Handshakes with an untrusted certificate of 63 KB, whose subject has thousands of parts. */
export async function hugeCertificates({ pki, ports }: BesiegedBroker, count = 200): Promise<void> {
  pki.issue("stranger", { issuer: "alice", subject: "/O=a".repeat(5200) });
  const options = {
    port: ports.tls,
    caCerts: [pki.read("ca.crt")],
    cert: pki.read("stranger.crt"),
    key: pki.read("stranger.key"),
  };
  await Promise.all(Array.from({ length: count }, async () => {
    using client = await RawClient.connectTls(options);
    assert.equal(await isServed(client), false);
  }));
}

/** Returns a DescribeGroups request with `length` group IDs. */
export function manyGroupsFrame(length: number): Uint8Array {
  const groups = Array.from({ length }, (_, at) => at.toString(36));
  return requestFrame(describeGroupsRequest, 5, { groups, includeAuthorizedOperations: false }, { correlationId: 0 });
}

/** 18 connections each send 99 MiB of a request of 100 MiB, as far as the broker reads, until `meanwhile` has ended. */
export async function unfinishedRequests(broker: BesiegedBroker, meanwhile: () => Promise<unknown>): Promise<void> {
  const start = new Uint8Array(99 << 20);
  new DataView(start.buffer).setInt32(0, 100 << 20);
  const sent = Promise.withResolvers<void>();
  const done = sent.promise.then(meanwhile);
  await broker.as("nobody", 18, ({ raw }) => {
    raw.sendBytes(start).then(sent.resolve, () => {});
    return done;
  });
}

/** Returns a small gzip batch whose record has `bytes` zero bytes. */
function bombOf(bytes: number): Uint8Array {
  return buildBatch({
    timestamp: Date.now(),
    compression: Compression.gzip,
    records: [{ value: new Uint8Array(bytes) }],
  });
}

/**
 * Requests a record of 31 MiB from the console 64 times at once without reading the responses, and then downloads it
 * `reads` times. Resolves to the HTTP statuses of the 64 requests.
 */
export async function hugeMessages(broker: BesiegedBroker, reads = 0): Promise<number[]> {
  const { baseOffset: offset } = await new WireClient(broker.admin.raw).produce("t", bombOf(31 << 20), { version: 9 });
  const { body: token } = await broker.process.call("login", {}, { authorization: `Basic ${btoa("tenant:secret")}` });
  const open = () => broker.process.post("message", { topic: "t", partition: 0, offset }, { "kaas-token": token });
  const responses = await Promise.all(Array.from({ length: 64 }, open));
  await Promise.all(responses.map(({ body }) => body!.cancel()));
  for (let count = 0; count < reads; count++) await (await open()).body!.pipeTo(new WritableStream());
  return responses.map(({ status }) => status);
}

/** Requests that leave state behind under a new name, by kind. Each resolves to its error code. */
export const stateRequests: Record<string, (client: LooseClient, name: string, topic: string) => Promise<number>> = {
  async offsets(client, groupId, name) {
    const topics = [{ name, partitions: [{ committedMetadata: "x".repeat(4000) }] }];
    return (await client.call("OffsetCommit", { groupId, topics }, 8)).topics[0].partitions[0].errorCode;
  },
  async "classic members"(client, groupId) {
    const protocols = [{ name: "range", metadata: new Uint8Array(50_000) }];
    const join = { groupId, protocolType: "other", protocols, sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 };
    return (await client.call("JoinGroup", join, 3)).errorCode;
  },
  async "consumer members"(client, groupId, topic) {
    const member = { memberId: "m", rackId: "x".repeat(10_000), subscribedTopicNames: [topic], topicPartitions: [] };
    return (await client.call("ConsumerGroupHeartbeat", { groupId, rebalanceTimeoutMs: 1000, ...member })).errorCode;
  },
  async "share members"(client, groupId, topic) {
    const member = { memberId: "m", rackId: "x".repeat(10_000), subscribedTopicNames: [topic] };
    return (await client.call("ShareGroupHeartbeat", { groupId, ...member })).errorCode;
  },
  async topologies(client, groupId, topic) {
    const changelog = { name: topic, topicConfigs: [{ value: "x".repeat(10_000) }] };
    const topology = { subtopologies: [{ sourceTopics: [topic], stateChangelogTopics: [changelog] }] };
    return (await client.call("StreamsGroupHeartbeat", { ...JOINING_THREAD, groupId, topology })).errorCode;
  },
  async "transactional ids"(client, transactionalId) {
    return (await client.call("InitProducerId", { transactionalId, transactionTimeoutMs: 1000 })).errorCode;
  },
};

/** Creates state until that is refused, or for `maxCount` names. Resolves to the last error code of each connection. */
export function fillState(
  broker: BesiegedBroker,
  kind: string,
  maxCount: number,
  connections = 100,
): Promise<number[]> {
  let count = 0;
  return broker.as("tenant", connections, async (client) => {
    let errorCode = 0;
    while (errorCode === 0 && count < maxCount) {
      errorCode = await stateRequests[kind](client, `t${count++}`.padEnd(1000), "t");
    }
    return errorCode;
  });
}
