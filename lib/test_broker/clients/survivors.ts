/**
 * A member can outlive its group, through a reset. It must then join again, and read each record of the new cluster once.
 *
 * - Kafka's answer to its heartbeat, GROUP_ID_NOT_FOUND, is fatal to clients. It gets UNKNOWN_MEMBER_ID instead.
 * - Until it has joined, it gets no records, since it fetches them at a position in the former cluster.
 * - Where its group has no offset, it is told 0. At `latest`, it would skip what the next test has written meanwhile.
 *
 * A consumer without a group notices the reset by the leader's epoch. One that knows no epochs is told that its former
 * position is out of range, and then that the latest offset is the first.
 */

import { sleep, systemClock } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { EARLIEST, LATEST } from "../../network/client/offsets.ts";
import type { ConnectionState, Reply } from "../../network/server/handler.ts";
import {
  changedAt,
  changedReply,
  type Part,
  type RequestSummary,
  type TopicNames,
  withPartitions,
} from "../messages.ts";
import type { Groups, LiveGroup } from "./groups.ts";
import type { Readers } from "./readers.ts";

const HEARTBEAT = /^(Consumer|Share|Streams)GroupHeartbeat$/;
/** Keeps a consumer from fetching without a pause. */
const EMPTY_FETCH_MS = 50;

export class Survivors {
  /** The groups that have lived through a reset, by ID. */
  #groups = new Map<string, LiveGroup>();
  /** Those of them whose members have not all joined again. */
  #away: LiveGroup[] = [];
  /** The former positions of consumers without a group; null once the consumer has been told. */
  #positions = new Map<string, number | null>();
  /** A consumer that has asked for offsets is new, even if it has the client ID and the position of a former one. */
  readonly #hasAsked = new WeakSet<ConnectionState>();

  constructor(private readonly groups: Groups, private readonly readers: Readers) {}

  /** Must be called just before a reset. */
  async note(): Promise<void> {
    const { groups } = this;
    await groups.noticeClosings();
    groups.cutOff();
    const alive = groups.list()
      .map((group) => group.members.length > 0 ? group : this.#groups.get(group.groupId) ?? group)
      .map((group) => ({ ...group, members: group.members.filter((member) => groups.isConnected(member)) }));
    this.#away = alive.filter(({ members }) => members.length > 0);
    this.#groups = new Map(this.#away.map((group) => [group.groupId, group]));
    for (const group of this.#away) groups.expect(group);
    const members = new Set(this.#away.flatMap(({ members }) => members.map(({ clientId }) => clientId)));
    const alone = this.readers.positions().filter(({ clientId, offset }) => offset > 0 && !members.has(clientId));
    this.#positions = new Map(
      alone.map(({ clientId, topic, partition, offset }) => [`${clientId} ${topic}/${partition}`, offset]),
    );
  }

  /** Returns the request to handle in place of a client's own. */
  rewound(
    request: Part,
    { api, clientId, places }: RequestSummary,
    connection: ConnectionState,
    topics: TopicNames,
  ): Part {
    if (this.#positions.size === 0 || (api !== "Fetch" && api !== "ListOffsets")) return request;
    if (api === "ListOffsets") this.#hasAsked.add(connection);
    return places!.reduce((changed, place) => {
      const key = `${clientId} ${place.topic}/${place.partition}`;
      return changedAt(changed, place, topics, (part) => {
        const position = this.#positions.get(key);
        if (position === null && part.timestamp === LATEST) {
          this.#positions.delete(key);
          return { ...part, timestamp: EARLIEST };
        }
        if (part.currentLeaderEpoch !== -1) return part;
        if (position === undefined || part.fetchOffset !== position || this.#hasAsked.has(connection)) return part;
        this.#positions.set(key, null);
        return { ...part, fetchOffset: Number.MAX_SAFE_INTEGER };
      });
    }, request);
  }

  adjusted(reply: Reply<Part>, { api, clientId, groups }: RequestSummary, request: Part): Reply<Part> {
    if (HEARTBEAT.test(api) && request.memberEpoch !== 0) {
      return changedReply(
        reply,
        (response) =>
          response?.errorCode === ErrorCode.GROUP_ID_NOT_FOUND
            ? { ...response, errorCode: ErrorCode.UNKNOWN_MEMBER_ID }
            : response,
      );
    }
    if (api === "OffsetFetch" && groups.length === 1 && this.#isSurvivor(groups[0], clientId)) {
      const fromStart = (part: Part) =>
        part.committedOffset === -1 && !part.errorCode ? { ...part, committedOffset: 0 } : part;
      return changedReply(reply, (response) => withPartitions(response!, fromStart));
    }
    if (api !== "Fetch" || !this.#isAway(clientId)) return reply;
    return changedReply(reply, async (response) => {
      await sleep(systemClock, EMPTY_FETCH_MS);
      return withPartitions(response!, (part) => ({ ...part, records: new Uint8Array() }));
    });
  }

  #isSurvivor(groupId: string, clientId: string): boolean {
    return !!this.#groups.get(groupId)?.members.some((member) => member.clientId === clientId);
  }

  #isAway(clientId: string): boolean {
    if (this.#away.length === 0) return false;
    const live = this.groups.list();
    this.#away = this.#away.flatMap((group) => {
      const back = live.find(({ groupId }) => groupId === group.groupId)?.members.map((one) => one.clientId) ?? [];
      const members = group.members.filter((one) => !back.includes(one.clientId) && this.groups.isConnected(one));
      return members.length > 0 ? { ...group, members } : [];
    });
    return this.#away.some(({ members }) => members.some((member) => member.clientId === clientId));
  }
}
