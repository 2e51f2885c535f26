/**
 * OffsetFetch (0–10): a group's committed offsets, for the requested partitions or for all. A partition that has no
 * offset or does not exist gets offset −1 and no error. With `requireStable` (KIP-447), a partition with a pending
 * transactional offset gets UNSTABLE_OFFSET_COMMIT. A consumer-protocol member must send its current epoch (KIP-848).
 *
 * Only offsets that were committed for the topic that has the name now are returned. If the group has offsets in a
 * requested topic that this broker does not know, the topic is read from the volume first: it may have just been restored
 * or recreated. If that fails, the group gets COORDINATOR_LOAD_IN_PROGRESS.
 *
 * Commits in flight are awaited. A client may send this request right after a commit, and must not get an older offset.
 */

import { FairMutex } from "../../../base/async/mutex.ts";
import { currentClient } from "../../../base/client.ts";
import { finishesWithin, yieldToEventLoop } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import type { CommittedOffsets } from "../../../coordinator/groups/durable_offsets.ts";
import {
  belongsTo,
  type CommittedOffset,
  OffsetTable,
  type PartitionOffset,
} from "../../../coordinator/groups/offsets.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../protocol/messages/offset_fetch.ts";
import { type InputOf, type ValueOf, ZERO_UUID } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof offsetFetchRequest>;
type Response = InputOf<typeof offsetFetchResponse>;
/** The requested partitions; null for all that have offsets. */
type Wanted =
  | readonly { readonly name: string; readonly topicId: string; readonly partitionIndexes: number[] }[]
  | null;

/** What the groups of one request have in common. */
interface Terms {
  readonly access: Access;
  readonly apiVersion: number;
  readonly requireStable: boolean;
  readonly answers: RepeatedKeyResponses;
  readonly sources: Map<string, Source>;
  /** The topics that were read from the volume for this request. */
  readonly reread: ReadonlySet<string>;
  /** Collects the topics that must be read before the request can be answered. */
  readonly unknown: Set<string>;
}

/** A group's offsets. They are unpacked once, however often a request names the group. */
interface Source {
  readonly offsets: CommittedOffsets | undefined;
  /**
   * Caches the requested offsets that have metadata. A partition that is requested again gets the same object, and so
   * counts towards the size limit on repeated answers.
   */
  annotated?: OffsetTable;
}

/** First version that takes several groups. */
const SEVERAL_SINCE = 8;
/** First version that identifies topics by id. */
const TOPIC_IDS_SINCE = 10;
/** First version with a group-level error code. */
const GROUP_ERROR_SINCE = 2;

/** A request for several groups lets the event loop run after so many groups and offsets. */
const READ_AT_ONCE = 4096;

/** Versions before 9 have no member id or epoch. */
const NO_MEMBER = { memberId: null, memberEpoch: -1 };

export function offsetFetchHandler(
  broker: Pick<Broker, "clock" | "config" | "groups" | "topics">,
): CheckingHandler<Request, Response> {
  // A response is charged only when it is complete, so long responses are built one at a time.
  const longRequests = new FairMutex();
  return {
    request: offsetFetchRequest,
    response: offsetFetchResponse,
    largeReplies: true,
    isRepeatable: true,
    handle(request, { apiVersion, connectionState }, access) {
      const { clock, config, groups, topics } = broker;
      const { requireStable } = request;
      const read = (reread: ReadonlySet<string>, unknown: Set<string>) => {
        const answers = new RepeatedKeyResponses();
        const terms = { access, apiVersion, requireStable, answers, sources: new Map(), reread, unknown };
        if (apiVersion < SEVERAL_SINCE) return responseForOne(broker, terms, request);
        const parts = partsOf(broker, request.groups);
        if (parts.length === 1) return responseOf(fetchGroups(broker, terms, parts[0]));
        return longRequests.run(currentClient(), async () => {
          const fetched: Response["groups"][] = [];
          for (const part of parts) {
            await yieldToEventLoop();
            if (connectionState.waits.isClosed) break;
            fetched.push(fetchGroups(broker, terms, part));
          }
          return responseOf(fetched.flat());
        });
      };
      const answer = () => {
        const unknown = new Set<string>();
        const completed = (response: Response) =>
          unknown.size === 0 ? response : topics.reloadEach(unknown).then(
            () => read(unknown, new Set()),
            (error) => {
              if (!(error instanceof DiskError)) throw error;
              return response;
            },
          );
        const response = read(new Set(), unknown);
        return response instanceof Promise ? response.then(completed) : completed(response);
      };
      const groupIds = new Set(
        (apiVersion >= SEVERAL_SINCE ? request.groups : [request]).map(({ groupId }) => groupId),
      );
      const commits = [...groupIds].flatMap((groupId) => groups.of(groupId).commitsOf(groupId) ?? []);
      if (commits.length === 0) return answer();
      // After this timeout, the commits in flight have failed for their clients.
      return finishesWithin(clock, config.get("offsets.commit.timeout.ms"), Promise.all(commits)).then(answer);
    },
  };
}

/** Divides groups into parts of about {@link READ_AT_ONCE}. */
function partsOf({ groups }: Pick<Broker, "groups">, named: Request["groups"]): Request["groups"][] {
  const parts: Request["groups"][] = [[]];
  let count = 0;
  for (const group of named) {
    if (count >= READ_AT_ONCE) {
      parts.push([]);
      count = 0;
    }
    parts.at(-1)!.push(group);
    count += 1 + (groups.of(group.groupId).offsetCount(group.groupId) ?? 0);
  }
  return parts;
}

function fetchGroups(
  broker: Pick<Broker, "groups" | "topics">,
  terms: Terms,
  named: Request["groups"],
): Response["groups"] {
  return named.map(({ groupId, memberId, memberEpoch, topics }) => ({
    groupId,
    ...fetchOffsets(broker, terms, groupId, topics, { memberId, memberEpoch }),
  }));
}

function responseOf(groups: Response["groups"]): Response {
  return { throttleTimeMs: 0, topics: [], errorCode: ErrorCode.NONE, groups };
}

function responseForOne(broker: Pick<Broker, "groups" | "topics">, terms: Terms, request: Request): Response {
  const wanted = request.topics?.map((topic) => ({ ...topic, topicId: ZERO_UUID })) ?? null;
  const fetched = fetchOffsets(broker, terms, request.groupId, wanted);
  return { throttleTimeMs: 0, ...fetched, groups: [] };
}

function fetchOffsets(
  { groups, topics }: Pick<Broker, "groups" | "topics">,
  { access, apiVersion, requireStable, answers, sources, reread, unknown }: Terms,
  groupId: string,
  wanted: Wanted,
  { memberId, memberEpoch }: { readonly memberId: string | null; readonly memberEpoch: number } = NO_MEMBER,
) {
  const hasIds = apiVersion >= TOPIC_IDS_SINCE;
  const sourceOf = () => {
    if (!sources.has(groupId)) sources.set(groupId, { offsets: groups.of(groupId).offsetsOf(groupId) });
    return sources.get(groupId)!;
  };
  const topicProblem = () => {
    const names = (hasIds ? [] : wanted ?? []).map(({ name }) => name).filter((name) =>
      topics.readable.get(name) === undefined && (!reread.has(name) || topics.isInDoubt(name)) &&
      sourceOf().offsets?.hasTopic(name) && access.sees("topic", name)
    );
    for (const name of names) unknown.add(name);
    // A topic that replaces another gets its offsets after it has appeared. Without them, a consumer would skip records.
    const isSealed = wanted?.some(({ name, topicId }) => {
      const topic = hasIds ? topics.getById(topicId) : topics.get(name);
      return topic?.isSealed && access.sees("topic", topic.name);
    });
    return names.length > 0 || isSealed ? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS : ErrorCode.NONE;
  };
  const errorCode = access.check("Describe", "group", groupId) || groups.of(groupId).availability ||
    groups.of(groupId).fetchProblem(groupId, memberId, memberEpoch) || topicProblem();
  if (errorCode !== ErrorCode.NONE) {
    const refused = apiVersion >= GROUP_ERROR_SINCE
      ? []
      : (wanted ?? []).map(({ name, topicId, partitionIndexes }) => ({
        name,
        topicId,
        partitions: partitionIndexes.map((index) => resultOf(index, undefined, errorCode)),
      }));
    return { topics: refused, errorCode };
  }
  const source = sourceOf();
  const { offsets } = source;
  const isCurrent = (offset: PartitionOffset) => belongsTo(offset, topics.readable.get(offset.topic));
  const resultIn = (topic: string, index: number, committed?: CommittedOffset) =>
    requireStable && groups.of(groupId).isUnstable(groupId, topic, index)
      ? resultOf(index, undefined, ErrorCode.UNSTABLE_OFFSET_COMMIT)
      : resultOf(index, committed, ErrorCode.NONE);
  const namedResultIn = (topic: string, index: number) => {
    const committed = source.annotated?.get(topic, index) ?? offsets?.get(topic, index);
    if (committed === undefined || !isCurrent(committed)) return resultIn(topic, index);
    if (committed.metadata === "") return resultIn(topic, index, committed);
    (source.annotated ??= new OffsetTable()).set(committed);
    return answers.of(committed, () => resultIn(topic, index, committed));
  };
  if (wanted === null) {
    return answers.of(groupId, () => {
      const all = (offsets?.topics() ?? []).map((name) => ({
        name,
        topicId: topics.readable.get(name)?.topicId ?? ZERO_UUID,
        partitions: offsets!.ofTopic(name).filter(isCurrent).map((one) => resultIn(name, one.partition, one)),
      })).filter(({ name, partitions }) => partitions.length > 0 && access.sees("topic", name));
      return { topics: all, errorCode };
    });
  }
  const found: { name: string; topicId: string; partitions: ReturnType<typeof resultOf>[] }[] = [];
  const refused: typeof found = [];
  for (const { name, topicId, partitionIndexes } of wanted) {
    const topic = hasIds ? topics.readable.getById(topicId)?.name : name;
    const refusal = topic === undefined ? ErrorCode.UNKNOWN_TOPIC_ID : access.check("Describe", "topic", topic);
    if (topic === undefined || refusal) {
      refused.push({ name, topicId, partitions: partitionIndexes.map((index) => resultOf(index, undefined, refusal)) });
    } else {
      found.push({ name, topicId, partitions: partitionIndexes.map((index) => namedResultIn(topic, index)) });
    }
  }
  // As in Kafka, the refused topics come last.
  return { topics: found.concat(refused), errorCode };
}

function resultOf(partitionIndex: number, committed: CommittedOffset | undefined, errorCode: ErrorCode) {
  return {
    partitionIndex,
    committedOffset: committed?.offset ?? -1,
    committedLeaderEpoch: committed?.leaderEpoch ?? -1,
    metadata: committed?.metadata ?? "",
    errorCode,
  };
}
