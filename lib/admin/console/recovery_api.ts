/** The part of `api.ts` for snapshots, deleted topics and backups. */

import type { Output } from "../../operations/table.ts";

export type DeletedTopic = Output<"ListDeletedTopics">[number];
export type Snapshot = Output<"ListSnapshots">[number];
export type BackupStatus = Output<"DescribeBackup">;

export interface RecoveryQueries {
  backup(input: Record<string, never>): BackupStatus;
  deletedTopics(input: Record<string, never>): DeletedTopic[];
  snapshots(input: Record<string, never>): Snapshot[];
}

export interface RecoveryChanges {
  undeleteTopic: {
    topic: string;
    topicId: string;
    newName: string;
    replaces?: boolean;
    settings?: Record<string, string>;
  };
  purgeTopic: { topic: string; topicId: string };
  createSnapshot: { name: string | null; topics: string[] | null };
  deleteSnapshot: { snapshot: string };
  cloneTopic: { snapshot: string; topic: string; newName: string; settings?: Record<string, string> };
  restoreTopic: { snapshot: string; topic: string };
  runBackup: { acceptsLosses: boolean };
  /** `backup` is a base backup, or null for the latest state. */
  verifyBackup: { backup: string | null };
  restoreBackedUpTopic: {
    backup: string | null;
    topic: string;
    newName: string;
    settings?: Record<string, string>;
    acceptsLosses: boolean;
    /** Whether to take the deleted topic that had the name before. */
    isEarlier: boolean;
  };
}
