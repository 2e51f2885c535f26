/** Copies one replica from Kafka's folder into a partition's folder. */

import type { Clock } from "../../../base/clock.ts";
import { importedHistory, writeLog } from "../../../storage/image/log_image.ts";
import type { LogConfig } from "../../../storage/log/log_config.ts";
import { makeDurableFolder } from "../../../volume/disk/durable_folder.ts";
import { LogCopy } from "../log_copy.ts";
import { batchesOfReplica, type LogReadContext } from "./kafka_log.ts";
import type { Replica } from "./log_folders.ts";

const FLUSH_BYTES = 32 * 1024 * 1024;

/** What a copy needs besides the replica. */
export interface CopyContext extends LogReadContext {
  readonly clock: Clock;
  readonly config: LogConfig;
  /** The partition's last leader epoch in Kafka. */
  readonly leaderEpoch: number;
  /** The producers whose open transactions are committed. All other open transactions are aborted. */
  readonly committing: ReadonlySet<number>;
  onCopied(bytes: number): void;
}

/** Copies a replica to a new `folder`; durable when it resolves. @throws {ImportError} @throws {DiskError} */
export async function copyPartition(copyContext: CopyContext, replica: Replica, folder: string): Promise<void> {
  const { disk, clock, config, committing } = copyContext;
  await makeDurableFolder(disk, folder);
  const log = new LogCopy({ disk, folder, config: () => config, newPrefix: () => "" });
  log.restartAt(replica.segments.at(0)?.baseOffset ?? 0);
  let current = 0;
  let unflushedBytes = 0;
  for await (const { batch, segment } of batchesOfReplica(copyContext, replica)) {
    if (segment !== current) log.roll();
    current = segment;
    log.append(batch, 0);
    copyContext.onCopied(batch.length);
    unflushedBytes += batch.length;
    if (unflushedBytes < FLUSH_BYTES) continue;
    await log.flush();
    unflushedBytes = 0;
  }
  log.padTo(Math.max(replica.startOffset, replica.segments.at(-1)?.baseOffset ?? 0));
  log.roll();
  await log.flush();
  if (log.openProducerIds.some((producerId) => !committing.has(producerId))) {
    copyContext.note(`An open transaction in ${replica.topic}-${replica.partition} was aborted.`);
  }
  const image = {
    ...log.image(copyContext.leaderEpoch),
    logStartOffset: replica.startOffset,
    history: importedHistory(clock.wallMs()),
  };
  const detachment = { committing, epochAfter: (epoch: number) => epoch + 1, nowMs: clock.wallMs() };
  await writeLog(disk, folder, image, { place: () => Promise.resolve(), detachment });
}
