/** Answers Produce requests with an error, without storing their records. */

import type { ErrorCode } from "../../lib/base/errors.ts";
import type { Broker } from "../../lib/broker/handlers/shared/served_broker.ts";
import { type AnyHandler, DeferredReply } from "../../lib/network/server/handler.ts";
import { type ProduceRequest, produceRequest } from "../../lib/protocol/messages/produce.ts";

/** The error by topic name; under `undefined` the error for all other topics. */
export type ProduceErrors = Map<string | undefined, ErrorCode>;

/** Wraps the handler of Produce. Returns any other as it is. */
export function refusingWrites(handler: AnyHandler, { topics }: Broker, refusals: ProduceErrors): AnyHandler {
  if (handler.request !== produceRequest) return handler;
  const errorOf = ({ name, topicId }: ProduceRequest["topicData"][number]) =>
    refusals.get(name || topics.getById(topicId)?.name) ?? refusals.get(undefined);
  const refuse: AnyHandler["handle"] = async (request: ProduceRequest, context) => {
    const refused = request.topicData.filter(errorOf).map((topic) => ({
      ...topic,
      partitionResponses: topic.partitionData.map(({ index }) => (
        { index, errorCode: errorOf(topic), baseOffset: -1, recordErrors: [] }
      )),
    }));
    const topicData = request.topicData.filter((topic) => !errorOf(topic));
    let reply = await handler.handle({ ...request, topicData }, context);
    while (reply instanceof DeferredReply) reply = await reply.reply;
    return reply && { ...reply, responses: [...reply.responses, ...refused] };
  };
  return {
    ...handler,
    handle: (request, context) => refusals.size === 0 ? handler.handle(request, context) : refuse(request, context),
  };
}
