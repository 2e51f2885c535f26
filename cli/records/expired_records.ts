/** Keeps `kaas produce` from writing records that the topic's next retention check would delete. */

import { describeConfigs, ResourceType } from "../../lib/admin/operations/configs.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { ErrorCode } from "../../lib/base/errors.ts";
import { topicSettings } from "../../lib/config/topic_settings.ts";
import { BrokerRefusal } from "../../lib/network/client/broker_refusal.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import type { NewRecord } from "../../lib/network/client/record_writer.ts";

interface Retention {
  /** Infinity if the records' own timestamps delete nothing. */
  readonly maxAgeMs: number;
  readonly text: string;
}

/** Returns a function that throws {@link CommandFailure} if any of some records is past the topic's retention. */
export function expiryCheck(
  client: ClusterClient,
  clock: Clock,
  topic: string,
  requireTopic: () => Promise<unknown>,
): (records: readonly NewRecord[]) => Promise<void> {
  let retention: Retention | undefined;
  return async (records) => {
    let oldestMs = Infinity;
    for (const { timestamp = -1 } of records) if (timestamp >= 0) oldestMs = Math.min(oldestMs, Number(timestamp));
    if (oldestMs === Infinity) return;
    if (!retention) {
      await requireTopic();
      retention = await retentionOf(client, topic);
    }
    if (clock.wallMs() - oldestMs <= retention.maxAgeMs) return;
    throw new CommandFailure(
      `a record of ${new Date(oldestMs).toISOString()} is past ${retention.text}, and would be deleted at once. ` +
        `Keep it with "kaas topics alter ${topic} --config retention.ms=-1", or write it anyway with --yes`,
    );
  };
}

async function retentionOf(client: ClusterClient, name: string): Promise<Retention> {
  try {
    const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.topic, name }]);
    const valueOf = (setting: string) => configs.find((one) => one.name === setting)?.value ?? "";
    const retentionMs = Number(valueOf("retention.ms"));
    const expires = retentionMs >= 0 && valueOf("cleanup.policy").includes("delete") &&
      valueOf("message.timestamp.type") === "CreateTime";
    return { maxAgeMs: expires ? retentionMs : Infinity, text: `the retention.ms of ${name}, ${retentionMs}` };
  } catch (error) {
    if (!(error instanceof BrokerRefusal) || error.code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED) throw error;
    return {
      maxAgeMs: Number(topicSettings["retention.ms"].defaultValue),
      text: `the default retention (reading that of ${name} needs the right DescribeConfigs)`,
    };
  }
}
