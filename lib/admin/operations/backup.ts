/** The backups of a running cluster. Every function throws `BrokerRefusal` or `CommandFailure`. */

import type { BackupReport, ClusterVerification } from "../../broker/backup/backups.ts";
import type { Progress } from "../../broker/backup/snapshots/jobs.ts";
import type { TopicRestoreReport } from "../../broker/backup/topic_restore.ts";
import { ClusterClient } from "../../network/client/cluster_client.ts";
import {
  describeBackupRequest,
  describeBackupResponse,
  restoreTopicRequest,
  restoreTopicResponse,
  runBackupRequest,
  runBackupResponse,
  verifyBackupRequest,
  verifyBackupResponse,
} from "../../protocol/messages/snapshots.ts";
import type { InputOf } from "../../protocol/schema.ts";
import { requireSuccess, runJob } from "./jobs.ts";

/** @param assesses whether the controller should check the object store now, which costs requests */
export async function backupStatus(client: ClusterClient, { assesses = false } = {}) {
  await client.metadata([]);
  const reply = requireSuccess(
    "backup",
    await client.controller(describeBackupRequest, describeBackupResponse, { assesses }),
  );
  const { errorCode: _code, errorMessage: _message, ...status } = reply;
  return { ...status, ageMs: status.ageMs < 0 ? null : status.ageMs };
}

export async function runBackup(
  client: ClusterClient,
  acceptsLosses = false,
  onProgress?: Progress,
): Promise<BackupReport> {
  return await runJob(
    client,
    runBackupRequest,
    runBackupResponse,
    { acceptsLosses },
    { subject: "backup", onProgress },
  ) as BackupReport;
}

/** @param backup an ID; null for the latest */
export async function verifyServedBackup(client: ClusterClient, backup: string | null, onProgress?: Progress) {
  const options = { subject: "backup", onProgress };
  return await runJob(client, verifyBackupRequest, verifyBackupResponse, { backup }, options) as ClusterVerification;
}

export async function restoreBackedUpTopic(
  client: ClusterClient,
  params: Omit<InputOf<typeof restoreTopicRequest>, "jobId">,
  onProgress?: Progress,
): Promise<TopicRestoreReport> {
  const options = { subject: `topic ${params.newName}`, onProgress };
  return await runJob(client, restoreTopicRequest, restoreTopicResponse, params, options) as TopicRestoreReport;
}
