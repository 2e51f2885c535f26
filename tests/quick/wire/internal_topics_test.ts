/** The names of Kafka's internal topics are reserved. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { OFFSETS_TOPIC } from "../../../lib/cluster/topics/topic_name.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { tryAdmin } from "../../support/processes/admin.ts";

for (const name of ["__consumer_offsets", "__transaction_state"]) {
  Deno.test(`${name} cannot be created, written, grown or deleted`, async () => {
    await using wire = await WireBroker.start({ "auto.create.topics.enable": true });
    const { topics } = await wire.client.call(metadataRequest, metadataResponse, 12, {
      topics: [{ name, topicId: ZERO_UUID }],
      allowAutoTopicCreation: true,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    });
    assert.equal(topics[0].errorCode, name === OFFSETS_TOPIC ? ErrorCode.NONE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal((await wire.produce(name, batchOf(["a"]))).errorCode, ErrorCode.INVALID_TOPIC_EXCEPTION);
    await assert.rejects(wire.createTopic(name), { actual: ErrorCode.TOPIC_ALREADY_EXISTS });
    await assert.rejects(wire.deleteRecords(name, 0), { actual: ErrorCode.INVALID_TOPIC_EXCEPTION });
    await assert.rejects(wire.deleteTopic(name), { actual: ErrorCode.INVALID_TOPIC_EXCEPTION });
    for (const command of ["create", "alter --partitions 99", ...name === OFFSETS_TOPIC ? ["delete --yes"] : []]) {
      assert.match((await tryAdmin(`topics ${command} ${name}`, wire)).err, /reserved for an internal topic/);
    }
    assert.match(
      (await tryAdmin(`configs alter --topic ${name} --set retention.ms=1`, wire)).err,
      name === OFFSETS_TOPIC ? /no settings to change.*safe to skip/ : /internal topic|not exist/,
    );
    await assert.rejects(Deno.stat(`${wire.folder}/${name}`), Deno.errors.NotFound);
  });
}
