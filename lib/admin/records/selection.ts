/**
 * Which records a person means. `kaas consume`, `kaas erase` and the console all select here, so that what one of them
 * shows is what another erases.
 *
 * A selection stays with one topic of each name, since offsets mean nothing in another. A time selects by each record's
 * own timestamp, since timestamps can be in any order.
 */

import { systemClock } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { type Brokers, Leaders } from "../../network/client/leaders.ts";
import { type Position, type ReadRecord, RecordReader } from "../../network/client/record_reader.ts";
import { identityChange } from "../../operations/differences.ts";
import type { RecordDecoder } from "../schemas/record_decoder.ts";
import { Doubt, type Verdict } from "./comparison.ts";
import { type DecodedRecord, decodeRecord } from "./content.ts";
import { FieldSurvey } from "./field_survey.ts";
import type { RecordFilter } from "./filter.ts";

export interface Criteria {
  /** Default: the start. */
  readonly from?: Position | undefined;
  /** Exclusive. Null follows the partitions for ever. Default: the present end. */
  readonly until?: Position | null | undefined;
  readonly filter?: RecordFilter | undefined;
  /** Whether the records of open and aborted transactions count. */
  readonly includesUncommitted?: boolean | undefined;
  /** The topics that the person has seen. Without an ID, a name means the topic that has it at the first request. */
  readonly topics?: readonly { readonly topic: string; readonly topicId?: string | undefined }[];
  /** Whether records are printed as they are. Otherwise, each is cut off after {@link MAX_HEADERS}. */
  readonly keepsAllHeaders?: boolean;
}

/** A small compressed batch can hold millions of headers. */
const MAX_HEADERS = 10_000;
const TOO_MANY_HEADERS = new Doubt(`it has more than ${MAX_HEADERS} headers`);

export class Selection {
  /** Its requests fail once a topic has been replaced. */
  readonly leaders: Leaders;
  /** Null without a filter. */
  readonly survey: FieldSurvey | null;
  readonly #fromMs: number;
  readonly #untilMs: number;

  constructor(client: ClusterClient, private readonly decoder: RecordDecoder, private readonly criteria: Criteria) {
    const { from, until, filter, topics = [] } = criteria;
    this.leaders = new Leaders(
      refusingOthers(client, new Map(topics.map((one) => [one.topic, one.topicId]))),
      systemClock,
    );
    this.survey = filter ? new FieldSurvey(filter) : null;
    this.#fromMs = timeOf(from) ?? -Infinity;
    this.#untilMs = timeOf(until) ?? Infinity;
  }

  /** Whether each record that is read is also selected. */
  get takesAll(): boolean {
    return this.survey === null && this.#fromMs === -Infinity && this.#untilMs === Infinity;
  }

  /** Returns a reader without partitions. @param partitionBytes how much one poll fetches of each */
  reader(partitionBytes?: number): RecordReader {
    const { includesUncommitted, keepsAllHeaders } = this.criteria;
    const isolation = includesUncommitted ? "read_uncommitted" : "read_committed";
    return new RecordReader(this.leaders, isolation, partitionBytes, keepsAllHeaders ? Infinity : MAX_HEADERS + 1);
  }

  /** Gives a reader the offsets of these partitions that can have selected records. */
  assign(reader: RecordReader, keys: Parameters<RecordReader["assign"]>[0]): Promise<void> {
    const { from = "start", until = "end" } = this.criteria;
    // A record of the period may come after any number of later ones.
    return reader.assign(keys, from, this.#untilMs < Infinity ? "end" : until);
  }

  isInPeriod({ timestamp }: ReadRecord): boolean {
    return timestamp >= this.#fromMs && timestamp < this.#untilMs;
  }

  /** Says whether a record is selected. One outside the period is not decoded. @throws {CommandFailure} */
  async judge(record: ReadRecord): Promise<{ verdict: Verdict; decoded?: DecodedRecord }> {
    if (!this.isInPeriod(record)) return { verdict: false };
    const decoded = await decodeRecord(record, this.decoder);
    if (this.survey === null) return { verdict: true, decoded };
    const isCut = !this.criteria.keepsAllHeaders && record.headers.length > MAX_HEADERS;
    return { verdict: isCut ? TOO_MANY_HEADERS : this.survey.judge(record.topic, decoded), decoded };
  }
}

function timeOf(position: Position | null | undefined): number | undefined {
  return Object(position).timeMs;
}

/** A fetch names the ID from the metadata, so no record of another topic can pass this. */
function refusingOthers(client: ClusterClient, topicIds: ReadonlyMap<string, string | undefined>): Brokers {
  return {
    timeoutMs: client.timeoutMs,
    waitsForStorage: client.waitsForStorage,
    node: client.node.bind(client),
    async metadata(names) {
      const reply = await client.metadata(names);
      for (const { name, topicId, errorCode } of reply.topics) {
        const meant = topicIds.get(name!) ?? topicId;
        if (errorCode !== ErrorCode.NONE || meant === topicId) continue;
        throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, identityChange(`topic ${name}`, meant, topicId));
      }
      return reply;
    },
  };
}
