/** Implements `kaas health` and its support bundle. */

import { describeConfigs, describeQuotas, type Resource, ResourceType } from "../../lib/admin/operations/configs.ts";
import { listGroups } from "../../lib/admin/operations/groups.ts";
import { clusterHealth, describeHealth } from "../../lib/admin/operations/health.ts";
import { backupStatus } from "../../lib/admin/operations/snapshots.ts";
import { brokerStatus } from "../../lib/admin/operations/status.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { exactJson } from "../../lib/base/int64.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { table, timeText } from "../../lib/base/text_table.ts";
import { version } from "../../lib/base/version.ts";
import { ClusterClient, type TopicMetadata } from "../../lib/network/client/cluster_client.ts";
import { ConnectionFailure } from "../../lib/network/client/connection.ts";
import { inputPath, isDescriptor } from "../../lib/volume/disk/input_file.ts";
import { type ConnectedOptions, printResult, withCluster } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";
import { type ExitCode, exitCode } from "../exit.ts";
import { withRunnableCommands } from "../suggestions.ts";

type Health = Awaited<ReturnType<typeof clusterHealth>>;

const SHOWN_WARNINGS = 10;
const EXIT_CODES = { healthy: exitCode.ok, degraded: exitCode.failure, unavailable: exitCode.unavailable };

export async function checkHealth(
  context: CommandContext,
  options: ConnectedOptions & { readonly bundle?: string },
): Promise<ExitCode> {
  const { bundle } = options;
  const giveUp: CommandContext["giveUp"] = (...rights) =>
    context.giveUp(...rights.filter((one) => !bundle || one !== "write"));
  return await withCluster({ ...context, giveUp }, options, async (client) => {
    const health = await clusterHealth(client).catch(unreachable);
    if (bundle === "-" || bundle === "/dev/stdout") {
      await context.streams.write(new TextEncoder().encode(await supportBundle(client, health)));
      return EXIT_CODES[health.verdict];
    }
    printResult(context, options, health, (health) => withRunnableCommands(healthText(health), context.invocation));
    if (bundle !== undefined) {
      await replacePrivately(bundle, await supportBundle(client, health)).catch(
        (error) => {
          throw new CommandFailure(`cannot write ${bundle}: ${error.message}`);
        },
      );
      context.terminal.err(`Wrote ${bundle}. It names hosts, topics, groups and users; read it before you share it.\n`);
    }
    return EXIT_CODES[health.verdict];
  });
}

/** Writing into an existing file would keep its mode, and follow a link that somebody has planted. */
async function replacePrivately(path: string, text: string): Promise<void> {
  if (isDescriptor(path)) return await Deno.writeTextFile(inputPath(path), text);
  if ((await Deno.lstat(path).catch(() => null))?.isFile) await Deno.remove(path);
  await Deno.writeTextFile(path, text, { createNew: true, mode: 0o600 });
}

function unreachable(error: unknown): Health {
  if (!(error instanceof ConnectionFailure)) throw error;
  const verdict = "unavailable";
  return {
    verdict,
    reasons: [{ verdict, check: "brokers", nodeId: null, nodeIds: [], text: error.message }],
    brokers: [],
    warnings: [],
  };
}

function healthText({ verdict, reasons, brokers, warnings }: Health): string {
  const parts = [`The cluster is ${verdict}.\n${reasons.map(({ text }) => `  - ${text}\n`).join("")}`];
  if (brokers.length > 0) {
    parts.push(table(
      ["#BROKER", "STATE", "VERSION", "STARTED", "#PARTITIONS", "#CONNECTIONS"],
      brokers.map((
        one,
      ) => [
        one.nodeId,
        one.state,
        one.version,
        one.uptimeMs && timeText(Date.now() - one.uptimeMs),
        one.partitions,
        one.connections,
      ]),
    ));
  }
  if (warnings.length > 0) {
    parts.push(
      "Warnings of the last day, whose causes may have ended:\n" + table(
        ["LAST", "BROKERS", "#TIMES", "WARNING"],
        warnings.slice(0, SHOWN_WARNINGS).map((
          one,
        ) => [timeText(one.atMs), one.nodeIds.join(), one.count, `${one.message}  ${one.details}`]),
      ),
    );
  }
  return parts.join("\n");
}

/** Brokers never tell the values of secret settings. A part that cannot be had is replaced by its error. */
async function supportBundle(client: ClusterClient, health: Health): Promise<string> {
  const part = <T>(asking: Promise<T>) => asking.catch((error) => ({ error: errorText(error, { forPeople: true }) }));
  const settingsOf = async (resource: Resource) => {
    const [{ configs }] = await describeConfigs(client, [resource]);
    return Object.fromEntries(
      configs.filter(({ source }) => source !== "default").map(({ name, value }) => [name, value]),
    );
  };
  const broker = async (nodeId: number) => {
    const { partitions, metrics } = await describeHealth(client, nodeId, {
      includePartitions: true,
      includeMetrics: true,
    });
    return {
      nodeId,
      settings: await settingsOf({ type: ResourceType.broker, name: String(nodeId) }),
      status: await brokerStatus(client, nodeId),
      partitions,
      metrics: metrics.split("\n").filter((line) => /^\w/.test(line)),
    };
  };
  const topic = async ({ name, partitions }: TopicMetadata) => ({
    name,
    leaders: partitions.map(({ leaderId }) => leaderId),
    settings: await part(settingsOf({ type: ResourceType.topic, name: name! })),
  });
  const bundle = {
    version,
    takenAt: timeText(Date.now()),
    health,
    brokers: await part(client.nodeIds().then((all) => Promise.all(all.map((nodeId) => part(broker(nodeId)))))),
    topics: await part(client.metadata(null).then(({ topics }) => Array.fromAsync(topics, topic))),
    groups: await part(listGroups(client)),
    quotas: await part(describeQuotas(client)),
    backup: await part(backupStatus(client)),
  };
  // The user and the query of a URL may hold secrets.
  return `${
    exactJson(bundle, 2).replace(/:\/\/[^\s"\\]+/g, (url) => url.replace(/\/\/.*@/, "//").replace(/\?.*/, ""))
  }\n`;
}
