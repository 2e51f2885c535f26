/** Implements `kaas admin drain`: writes the drain request and polls the assignment until the broker leads nothing. */

import { checkDrainable, readAssignment, readVolume } from "../../../lib/admin/operations/volume.ts";
import { systemClock, until } from "../../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { partitionKey } from "../../../lib/base/topic_partition.ts";
import { cancelDrain, readDrainRequests, requestDrain } from "../../../lib/cluster/controller/drain_requests.ts";
import type { PartitionAssignment } from "../../../lib/cluster/membership/assignment.ts";
import { brokerIdByName } from "../../../lib/cluster/membership/broker_record.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { ProgressBar } from "../../progress_bar.ts";
import { dataFolderOf } from "../../volume/data_folder.ts";
import type { VolumeOptions } from "./cluster_actions.ts";

export interface DrainOptions extends VolumeOptions {
  readonly timeout?: number | undefined;
  readonly partitionTimeout?: number | undefined;
  readonly retries?: number | undefined;
  readonly cancel?: true | undefined;
  readonly status?: true | undefined;
}

/** The partitions and coordinator shards that a broker leads. Both move in the same way. */
interface Duties {
  /** By `TOPIC/PARTITION`, partitions first. */
  readonly names: readonly string[];
  readonly partitionCount: number;
  /** The names that the broker has been asked to close. */
  readonly moving: ReadonlySet<string>;
}

const DEFAULT_TIMEOUT_S = 60;
const DEFAULT_PARTITION_TIMEOUT_S = 10;
const DEFAULT_RETRIES = 2;
const POLL_INTERVAL_MS = 50;

export async function drain(context: CommandContext, nodeId: number, options: DrainOptions): Promise<void> {
  const folder = await dataFolderOf(context, options);
  if (options.cancel === true && options.status === true) {
    throw new UsageError(["--cancel and --status are mutually exclusive"]);
  }
  await context.giveUp("env", "net");
  try {
    if (options.cancel === true) await cancel(context, folder, nodeId, options);
    else if (options.status === true) await status(context, folder, nodeId, options);
    else await order(context, folder, nodeId, options);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandFailure(errorText(error));
  }
}

async function cancel(
  { terminal }: CommandContext,
  folder: string,
  nodeId: number,
  { json }: DrainOptions,
): Promise<void> {
  const wasOrdered = await cancelDrain(realDisk, folder, nodeId);
  if (json === true) terminal.out(`${JSON.stringify({ nodeId, draining: false, wasOrdered })}\n`);
  else {terminal.out(
      wasOrdered ? `broker ${nodeId} is no longer being drained\n` : `broker ${nodeId} was not being drained\n`,
    );}
}

async function status(
  { terminal }: CommandContext,
  folder: string,
  nodeId: number,
  { json }: DrainOptions,
): Promise<void> {
  const draining = (await readDrainRequests(realDisk, folder)).has(nodeId);
  const left = await dutiesOf(folder, nodeId);
  const moving = [...left.moving];
  if (json === true) return terminal.out(`${JSON.stringify({ nodeId, draining, left: left.names, moving })}\n`);
  const order = draining ? "is being drained" : "is not being drained";
  const moves = moving.length === 0 ? "" : `; moving: ${moving.join(", ")}`;
  terminal.out(`broker ${nodeId} ${order} and leads ${countedDuties(left)}${moves}\n`);
}

async function order(context: CommandContext, folder: string, nodeId: number, options: DrainOptions): Promise<void> {
  const { terminal } = context;
  checkDrainable(await readVolume(folder, { watch: true }), folder, nodeId);
  const partitionTimeoutMs = (options.partitionTimeout ?? DEFAULT_PARTITION_TIMEOUT_S) * 1000;
  const before = await dutiesOf(folder, nodeId);
  await requestDrain(realDisk, folder, nodeId, { partitionTimeoutMs });
  const total = before.names.length;
  const bar = new ProgressBar(terminal, systemClock, total);
  const patience = new MoveTimeouts(partitionTimeoutMs * (1 + (options.retries ?? DEFAULT_RETRIES)));
  const timeoutMs = (options.timeout ?? DEFAULT_TIMEOUT_S) * 1000;
  let left = before;
  patience.observe(left);
  await until(systemClock, async () => {
    const now = await dutiesOf(folder, nodeId);
    patience.observe(now);
    const [first] = now.moving;
    const waitsFor = first === undefined ? "" : `, now ${first}`;
    bar.advance(left.names.length - now.names.length, `${total - now.names.length} of ${total} moved${waitsFor}`);
    if (now.names.length !== left.names.length) {
      const event = { nodeId, moved: total - now.names.length, left: now.names.length, moving: [...now.moving] };
      if (options.json === true) terminal.out(`${JSON.stringify(event)}\n`);
    }
    left = now;
    return left.names.length <= patience.givenUp.size;
  }, { intervalMs: POLL_INTERVAL_MS, timeoutMs });
  bar.end();
  const remaining = left.names.map((partition) => ({ partition, why: patience.reasonFor(partition, nodeId) }));
  if (options.json === true) {
    terminal.out(
      `${JSON.stringify({ nodeId, drained: remaining.length === 0, moved: total - remaining.length, remaining })}\n`,
    );
  } else if (remaining.length === 0) {
    terminal.out(`broker ${nodeId} is drained: ${countedDuties(before)} moved\n`);
  }
  if (remaining.length === 0) return;
  throw new CommandFailure(
    `broker ${nodeId} still leads ${countedDuties(left)}:\n` +
      remaining.map(({ partition, why }) => `  ${partition}: ${why}\n`).join("") +
      "the drain stays in effect, see --status and --cancel",
  );
}

/** Tracks how long each partition has been moving, and which moves have timed out. */
class MoveTimeouts {
  #since = new Map<string, number>();
  readonly givenUp = new Set<string>();

  constructor(private readonly limitMs: number) {}

  observe({ moving }: Duties): void {
    const nowMs = systemClock.monotonicMs();
    this.#since = new Map([...moving].map((name) => [name, this.#since.get(name) ?? nowMs]));
    this.givenUp.clear();
    for (const [name, sinceMs] of this.#since) if (nowMs - sinceMs >= this.limitMs) this.givenUp.add(name);
  }

  reasonFor(partition: string, nodeId: number): string {
    const sinceMs = this.#since.get(partition);
    if (sinceMs === undefined) return "its move has not started";
    const seconds = Math.round((systemClock.monotonicMs() - sinceMs) / 1000);
    return `broker ${nodeId} was asked to close it ${counted(seconds, "second")} ago and still has it open`;
  }
}

async function dutiesOf(folder: string, nodeId: number): Promise<Duties> {
  const assignment = await readAssignment(folder);
  const ledOf = (entries: readonly PartitionAssignment[] = []) =>
    entries.filter(({ broker }) => brokerIdByName(broker) === nodeId);
  const partitions = ledOf(assignment?.partitions);
  const duties = [...partitions, ...ledOf(assignment?.coordinators)];
  const moving = duties.filter(({ moveTo }) => moveTo !== undefined);
  return {
    names: duties.map(partitionKey),
    partitionCount: partitions.length,
    moving: new Set(moving.map(partitionKey)),
  };
}

function countedDuties({ names, partitionCount }: Duties): string {
  const coordinatorCount = names.length - partitionCount;
  return `${counted(partitionCount, "partition")} and ${counted(coordinatorCount, "coordinator")}`;
}
