/** EraseRecords and FinishErasure. The work may outlast a request; the same request then waits for it again. */

import { type Clock, finishesWithin } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { errorText } from "../../../base/observability/logger.ts";
import { offsetsText, union } from "../../../base/offset_range.ts";
import { isInternalTopic } from "../../../cluster/topics/topic_name.ts";
import {
  eraseRecordsRequest,
  eraseRecordsResponse,
  finishErasureRequest,
  finishErasureResponse,
  MAX_ERASED_RECORDS,
} from "../../../protocol/messages/erase_records.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { ErasurePlan } from "../../../storage/erasure/log_eraser.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { FencedError } from "../../../volume/fence.ts";
import type { AccessRule, CheckingHandler } from "../shared/guard.ts";
import { notLeaderError } from "../shared/leader_hint.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

type EraseRequest = ValueOf<typeof eraseRecordsRequest>;
type FinishRequest = ValueOf<typeof finishErasureRequest>;
type Outcome = InputOf<typeof finishErasureResponse>;

const WAIT_MS = 3000;
/** A client that has not come back for an outcome after this long is gone, and another one must not get that outcome. */
const ABANDONED_MS = 2000;

export const topicDeleter: AccessRule<FinishRequest> = (access, { topic }) => access.check("Delete", "topic", topic);
/** The answer shows which offsets have records, and which of them share a key. */
export const erasedReader: AccessRule<EraseRequest> = (access, { topic, offsets }) =>
  offsets.length === 0 ? ErrorCode.NONE : access.check("Read", "topic", topic);

export function eraseRecordsHandler(
  broker: Broker,
): CheckingHandler<EraseRequest, InputOf<typeof eraseRecordsResponse>> {
  const work = new PolledWork<ErasurePlan>();
  return {
    request: eraseRecordsRequest,
    response: eraseRecordsResponse,
    isListedFor: isKaasTool,
    async handle(request, _, access) {
      const { topic, partition: index, offsets } = request;
      const { result, ...outcome } = await work.poll(broker.clock, JSON.stringify(request), async () => {
        if (isInternalTopic(topic)) throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, "the topic is internal");
        if (offsets.length > MAX_ERASED_RECORDS) {
          throw new KafkaError(ErrorCode.POLICY_VIOLATION, `a partition can have ${MAX_ERASED_RECORDS} erased records`);
        }
        const partition = broker.partitions.get(topic, index);
        if (partition === undefined) throw new KafkaError(notLeaderError(broker, topic, index));
        return await broker.eraser.erase(partition, request, ({ added, cutFiles }) => {
          if (added.offsets.length + cutFiles.length === 0) return;
          const ranges = union(added.offsets.map((firstOffset) => ({ firstOffset, endOffset: firstOffset + 1 })));
          const files = cutFiles.join() || undefined;
          access.changed("records erased", { topic, partition: index, offsets: offsetsText(ranges), files });
        });
      });
      return { ...outcome, offsets: result?.offsets ?? [], cutFiles: result?.cutFiles ?? [] };
    },
  };
}

export function finishErasureHandler(broker: Broker): CheckingHandler<FinishRequest, Outcome> {
  const work = new PolledWork<void>();
  return {
    request: finishErasureRequest,
    response: finishErasureResponse,
    isListedFor: isKaasTool,
    // Work that another client has begun may predate this client's erasure.
    handle: ({ topic }, { connectionId }) =>
      work.poll(broker.clock, `${connectionId} ${topic}`, async () => {
        broker.eraser.finishedCount++;
        if (!await broker.scrubWals()) {
          throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "a write-ahead log could not be emptied");
        }
        await broker.eraser.catchUp();
        await broker.backups()?.storeErasures().catch((error) => {
          const why = errorText(error, { forPeople: true });
          throw new KafkaError(ErrorCode.POLICY_VIOLATION, `the backup does not know of the erasure yet: ${why}`);
        });
      }),
  };
}

/** Work that a client asks for again until it is done. */
class PolledWork<T> {
  readonly #running = new Map<string, { readonly outcome: Promise<Outcome & { result?: T }>; endedMs: number }>();

  async poll(clock: Clock, key: string, start: () => Promise<T>): Promise<Outcome & { result?: T }> {
    for (const [other, { endedMs }] of this.#running) {
      if (clock.monotonicMs() - endedMs > ABANDONED_MS) this.#running.delete(other);
    }
    if (!this.#running.has(key)) {
      const outcome = start().then((result) => ({ isDone: true, result }), failureOf)
        .finally(() => begun.endedMs = clock.monotonicMs());
      const begun = { outcome, endedMs: Infinity };
      this.#running.set(key, begun);
    }
    const { outcome } = this.#running.get(key)!;
    if (!await finishesWithin(clock, WAIT_MS, outcome)) return { isDone: false };
    this.#running.delete(key);
    return await outcome;
  }
}

function failureOf(error: unknown): Outcome {
  const hasMoved = error instanceof FencedError || (error instanceof DiskError && error.kind === "closed");
  const errorCode = error instanceof KafkaError
    ? error.code
    : hasMoved
    ? ErrorCode.NOT_LEADER_OR_FOLLOWER
    : ErrorCode.UNKNOWN_SERVER_ERROR;
  return { errorCode, errorMessage: errorText(error, { forPeople: true }), isDone: false };
}
