/** The life of a topic as open producers and consumers see it: deleted, and created again at once. */

import assert from "node:assert/strict";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { brokersAreOwned, startBroker } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";

interface Life {
  readonly topicId: string;
  readonly acked: readonly number[];
  readonly read: readonly (readonly [offset: number, key: string])[];
}

for (const idempotent of [true, false]) {
  Deno.test({
    name: `An open Java producer${
      idempotent ? ", idempotent," : ""
    } and consumer continue with a topic that is recreated`,
    ignore: !brokersAreOwned || clientCommand("kafka-clients-4.4") === null,
    fn: async () => {
      // Nobody but the test's own administrator makes the topic.
      const broker = await startBroker({ settings: { "auto.create.topics.enable": "false" } });
      const client = ClientProcess.start("kafka-clients-4.4", broker.bootstrap)!;
      try {
        const { lives } = await client.start<{ lives: Life[] }>("recreate", { topic: "t", idempotent, lives: 3 })
          .result;
        assert.equal(new Set(lives.map(({ topicId }) => topicId)).size, 3);
        for (const [life, { acked, read }] of lives.entries()) {
          const offsets = Array.from({ length: 20 >> life }, (_, i) => i);
          assert.deepEqual(acked, offsets, `life ${life} begins at offset 0`);
          assert.deepEqual(read, offsets.map((offset) => [offset, `${life}-${offset}`]));
        }
        assert.doesNotMatch(broker.logs(), /"level":"error"/);
      } finally {
        await client.close();
        await broker.stop();
      }
    },
  });
}
