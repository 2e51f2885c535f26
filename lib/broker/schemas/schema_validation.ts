/**
 * Checks that records name a schema of their topic's subject. As in Confluent's brokers, the data itself is not decoded.
 *
 * A schema that was accepted is confirmed in the background, so producers continue while the registry fails over. A
 * refusal is never remembered, so a schema counts as soon as it is registered.
 */

import { andThen } from "../../base/async/yielding.ts";
import { currentClient, FairCache, limitReached } from "../../base/client.ts";
import type { Clock } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { BROKER_PRINCIPAL } from "../../base/principal.ts";
import type { Topic } from "../../cluster/topics/topic_registry.ts";
import { refused, refusedBy, type RefusedRecords } from "../../protocol/records/validate.ts";
import { MAX_SCHEMAS_PER_BATCH, type RecordPart, type SchemaId } from "../../registry/schema_ids.ts";
import { contextNamed, qualifiedSubject } from "../../registry/subjects.ts";
import type { BatchThread } from "../partitions/batch_thread.ts";
import type { SchemaService } from "./schema_service.ts";

const CONFIRM_MS = 5000;
/** An acceptance that no batch has used for this long no longer counts: the version may have been deleted. */
const EXPIRY_MS = 30_000;
const MAX_ACCEPTED = 20_000;

type Verdict = RefusedRecords | null;

export class SchemaValidation {
  /** When each accepted pair of subject and schema was last asked about. */
  readonly #accepted = new FairCache<{ askedMs: number }>(MAX_ACCEPTED);

  constructor(
    private readonly clock: Clock,
    private readonly service: SchemaService,
    private readonly batchThread: BatchThread,
  ) {}

  refusalOf(topic: Topic, batch: Uint8Array): Verdict | Promise<Verdict> {
    return andThen(this.#check(topic, batch, "key"), (refusal) => refusal ?? this.#check(topic, batch, "value"));
  }

  #check(topic: Topic, batch: Uint8Array, part: RecordPart): Verdict | Promise<Verdict> {
    if (!topic.settings[`confluent.${part}.schema.validation`]) return null;
    return andThen(this.batchThread.run("schemaIds", [batch, part]), (firsts): Verdict | Promise<Verdict> => {
      if (!(firsts instanceof Map)) return refusedBy(firsts);
      if (firsts.has(null)) {
        return invalid(firsts.get(null)!, `The ${part} has no schema ID, which ${topic.name} requires`);
      }
      if (firsts.size > MAX_SCHEMAS_PER_BATCH) {
        limitReached("the bound on schemas in a batch");
        return invalid(0, `A batch may use at most ${MAX_SCHEMAS_PER_BATCH} schemas`);
      }
      const subject = subjectOf(topic, part);
      const unknown = [...firsts as Map<SchemaId, number>].filter(([id]) => !this.#isAccepted(subject, id));
      return unknown.length === 0 ? null : this.#checkUnknown(subject, unknown);
    });
  }

  async #checkUnknown(subject: string, firsts: readonly [SchemaId, number][]): Promise<Verdict> {
    for (const [id, index] of firsts) {
      const isVersion = await this.#ask(subject, id);
      if (isVersion === null) return refused(ErrorCode.REQUEST_TIMED_OUT, "The schema registry is not available");
      if (!isVersion) return invalid(index, `Schema ${id} is not a version of the subject ${subject}`);
    }
    return null;
  }

  #isAccepted(subject: string, id: SchemaId): boolean {
    const accepted = this.#accepted.get(`${subject} ${id}`);
    if (accepted === undefined) return false;
    const ageMs = this.clock.monotonicMs() - accepted.askedMs;
    if (ageMs > EXPIRY_MS) return false;
    if (ageMs > CONFIRM_MS) {
      accepted.askedMs = Infinity;
      void this.#ask(subject, id).finally(() => accepted.askedMs = this.clock.monotonicMs());
    }
    return true;
  }

  /** Resolves to null if the registry cannot tell. */
  async #ask(subject: string, id: SchemaId): Promise<boolean | null> {
    const call = { method: "GET", path: `/kaas/subjects/${encodeURIComponent(subject)}/has/${id}`, body: "" };
    // The call has the rights of a broker, and waits in the queue of the producer.
    const caller = { principal: { ...BROKER_PRINCIPAL, id: currentClient() }, clientHost: "" };
    const { status, body } = await this.service.call(call, caller);
    if (status !== 200) return null;
    if (body === "true") this.#accepted.set(`${subject} ${id}`, { askedMs: this.clock.monotonicMs() });
    else this.#accepted.delete(`${subject} ${id}`);
    return body === "true";
  }
}

/** `*` stands for the name of the schema's record. */
function subjectOf({ name, settings }: Topic, part: RecordPart): string {
  const strategy = settings[`confluent.${part}.subject.name.strategy`].split(".").at(-1);
  const subject = strategy === "RecordNameStrategy" ? "*" : `${name}-${strategy === "TopicNameStrategy" ? part : "*"}`;
  return qualifiedSubject(
    subject,
    contextNamed(settings["confluent.schema.validation.context.name"].replace(/^default$/, "")),
  );
}

function invalid(batchIndex: number, message: string): RefusedRecords {
  return { ...refused(ErrorCode.INVALID_RECORD, message), recordErrors: [{ batchIndex, message }] };
}
