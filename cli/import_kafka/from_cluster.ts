/** `kaas import-kafka --from`: copies topics from a running cluster. */

import { resolve, sep } from "node:path";
import {
  type ClusterImportOptions,
  cutOver,
  discard,
  type DryRun,
  dryRun,
  type EndOffsets,
  follow,
} from "../../lib/admin/import_kafka/from_cluster/import_cluster.ts";
import { Source } from "../../lib/admin/import_kafka/from_cluster/source.ts";
import { shellWord } from "../../lib/base/advice.ts";
import { IMPORT_CLIENT_ID } from "../../lib/base/client.ts";
import { systemClock, systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { sizeText, table } from "../../lib/base/text_table.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { caCertsOf, type ConnectedOptions, connectionOf, hostAndPort, printResult } from "../admin/cluster_options.ts";
import { withState } from "../admin/volume_state.ts";
import type { CommandContext } from "../command_context.ts";
import { parsePastTime } from "../records/position.ts";
import { dataFolderOf } from "../volume/data_folder.ts";
import { ProgressDisplay } from "./progress.ts";
import { failureText, printReport } from "./report.ts";

interface Flags extends ConnectedOptions {
  readonly from?: string;
  readonly data?: string;
  readonly topics?: readonly string[];
  readonly exclude?: readonly string[];
  readonly since?: string;
  readonly rateLimit?: number;
  readonly dryRun?: true;
  readonly verify?: true;
  readonly follow?: true;
  readonly sample?: true;
  readonly force?: true;
  readonly discard?: true;
  readonly acls: boolean;
  readonly quotas: boolean;
}

/** Longer than a failover of Kafka. */
const DEFAULT_TIMEOUT_S = 60;

export async function importFromCluster(context: CommandContext, flags: Flags): Promise<void> {
  const dataFolder = resolve(await dataFolderOf(context, flags)).replaceAll(sep, "/");
  const selection = { topics: flags.topics ?? null, excluded: flags.exclude ?? [] };
  if (flags.discard) {
    const topics = await discard({ disk: realDisk, dataFolder }, selection).catch(fail);
    return printResult(context, flags, { topics }, () => `Removed the copies of ${counted(topics.length, "topic")}.\n`);
  }
  const sinceMs = flags.since === undefined
    ? null
    : parsePastTime(context.terminal, "--since", flags.since, systemClock.wallMs());
  const { client, hasLogin } = await sourceClient(context, flags);
  using _closing = { [Symbol.dispose]: () => client.close() };
  const caCerts = await caCertsOf(dataFolder);
  await context.giveUp("env");
  const stopping = new AbortController();
  void context.nextStopSignal().then(() => stopping.abort());

  /** Runs `work`, and shows the progress of its copy meanwhile. */
  const run = <T>(work: (options: ClusterImportOptions) => Promise<T>) =>
    withState(context, dataFolder, async (state) => {
      using display = new ProgressDisplay(context.terminal, systemClock, flags.json === true && flags.follow === true);
      let hasBegun = false;
      return await work({
        ...state,
        random: systemRandom,
        source: new Source(client, selection),
        sinceMs,
        mayServeOpenly: !flags.acls,
        copiesQuotas: flags.quotas && !flags.sample,
        hasLogin,
        isSample: flags.sample === true,
        isForced: flags.force === true,
        rateLimit: flags.rateLimit ?? Infinity,
        caCerts,
        timeoutMs: client.timeoutMs,
        signal: stopping.signal,
        note: (text) => display.note(text),
        onCopying(progress) {
          hasBegun = true;
          display.start(progress);
        },
      }).catch((error) =>
        fail(error, hasBegun ? "\nWhat has been copied is kept. Run the command again to go on." : "")
      );
    });

  if (flags.dryRun || flags.verify) {
    const compared = await run(dryRun);
    const unpublished = flags.verify ? unpublishedProblems(compared, dataFolder) : [];
    const found = { ...compared, problems: [...compared.problems, ...unpublished] };
    printResult(context, flags, found, () => dryRunText(found, flags, sinceMs));
    if (found.problems.length > 0) throw new CommandFailure(`${counted(found.problems.length, "problem")} found`);
  } else if (flags.follow) {
    const { copiedBytes, problems } = await run(follow);
    context.terminal.err(
      `Stopped. ${sizeText(copiedBytes)} are copied; without --follow, the command publishes them.\n`,
    );
    if (problems.length > 0) throw new CommandFailure(`the copy is not complete: ${problems[0]}`);
  } else {
    const report = await run(cutOver);
    const { acls, quotas, isServed, isSecured, endOffsets } = report;
    const start = `kaas broker --data ${shellWord(dataFolder)}${isSecured ? " --secure" : ""}`;
    printReport(context, flags, report, [
      ...flags.sample ? [] : endOffsetLines(endOffsets),
      ...acls + quotas > 0 ? [`Added ${counted(acls, "ACL")} and ${counted(quotas, "quota")}.`] : [],
      isServed ? "kaas serves the topics now." : `To serve the topics, start kaas:\n  ${start}`,
    ]);
  }
}

/** The authentication flags are for the source. For kaas's own brokers, the volume has the secret. */
async function sourceClient(context: CommandContext, flags: Flags) {
  // Checked here, so that an error names the right flag.
  for (const address of flags.from!.split(",")) hostAndPort(address.trim(), "--from");
  const timeout = flags.timeout ?? DEFAULT_TIMEOUT_S;
  const connection = await connectionOf(context, { ...flags, bootstrap: flags.from, timeout });
  const unreachableAdvice = "is the source running, and reachable at --from and at its advertised listeners?";
  const hasLogin = Object.entries(connection.settings).some(([name, value]) =>
    name === "security.protocol" ? /^SASL/i.test(value) : /^ssl\.keystore\.(location|key)$/.test(name) && Boolean(value)
  );
  return { client: new ClusterClient({ ...connection, clientId: IMPORT_CLIENT_ID, unreachableAdvice }), hasLogin };
}

/** Before a cut-over, unpublished topics are expected. After it, they mean a refused cut-over or the wrong folder. */
function unpublishedProblems({ topics, published }: DryRun, dataFolder: string): string[] {
  if (published.length === 0) return [`nothing is published in ${dataFolder}`];
  return topics.map(({ topic }) => `${topic} is not published in ${dataFolder}`);
}

function fail(error: unknown, advice = ""): never {
  throw new CommandFailure(failureText(error) + advice);
}

function endOffsetLines(endOffsets: EndOffsets): string[] {
  return Object.entries(endOffsets).map(([topic, ends]) =>
    `Cut-over offsets of ${topic}: ${ends.map((offset, partition) => `${partition}:${offset}`).join(" ")}`
  );
}

function dryRunText(found: DryRun, { sample }: Flags, sinceMs: number | null): string {
  const { topics, published, endOffsets, problems, warnings, notes } = found;
  const isLastCheck = published.length > 0 && !sample;
  const since = sinceMs === null ? "" : ` since ${new Date(sinceMs).toISOString()}`;
  const verdict = `kaas has all records that the source has committed${since}, intact, in: ${published.join(", ")}.`;
  return [
    ...topics.length > 0 ? plannedLines(found) : [],
    ...isLastCheck ? [`Published before: ${published.join(", ")}.`] : [],
    ...endOffsetLines(endOffsets),
    ...notes,
    ...warnings.map((text) => `Warning: ${text}.`),
    ...problems.map((text) => `Problem: ${text}.`),
    ...isLastCheck && problems.length === 0 ? [verdict] : [],
    ...published.length === 0 ? ["No selected topic is published in this data folder yet."] : [],
    "",
  ].join("\n");
}

function plannedLines({ topics, groups, acls, quotas, roomBytes }: DryRun): string[] {
  const rows = topics.map((
    { topic, partitions, bytes, copiedBytes },
  ) => [topic, partitions, bytes === null ? null : sizeText(bytes), sizeText(copiedBytes)]);
  const isSized = topics.every(({ bytes }) => bytes !== null);
  const size = isSized ? sizeText(topics.reduce((sum, { bytes }) => sum + bytes!, 0)) : "unknown size";
  return [
    table(["TOPIC", "#PARTITIONS", "#SIZE", "#COPIED"], rows),
    `Would import ${counted(topics.length, "topic")} (${size}), the offsets of ${counted(groups, "group")}, ` +
    `${counted(acls, "ACL")} and ${counted(quotas, "quota")}.`,
    ...roomBytes < Infinity ? [`The volume has room for ${sizeText(roomBytes)}.`] : [],
  ];
}
