/** The operations on backups, which the controller serves. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { errorText } from "../../../base/observability/logger.ts";
import { NO_BACKUPS } from "../../../config/backup_settings.ts";
import type { Backups } from "../../backup/backups.ts";
import { activeGroupsFor, withoutHiddenTopics } from "../shared/hidden_names.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

const TURNED_OFF = "backup.url is none, which the cluster remembers; to make backups, start the brokers with a URL";
const WITHOUT_BACKUPS = {
  url: null,
  intervalMs: 0,
  ageMs: null,
  erasureMs: -1,
  backups: [],
  running: [],
  problems: [],
  neededUrls: [],
  formerUrls: [],
  pins: [],
};

/** Runs `work`. Whatever the object store or its thread has failed with becomes the text of an error response. */
async function withBackups<T>(broker: Broker, work: (backups: Backups) => Promise<T>): Promise<T> {
  const backups = broker.backups();
  if (backups === null) throw new KafkaError(ErrorCode.INVALID_CONFIG, "the brokers have no backup.url");
  try {
    return await work(backups);
  } catch (error) {
    if (error instanceof KafkaError) throw error;
    const code = error instanceof CommandFailure ? ErrorCode.INVALID_REQUEST : ErrorCode.KAFKA_STORAGE_ERROR;
    throw new KafkaError(code, errorText(error, { forPeople: true }));
  }
}

export function backupHandlers(
  broker: Broker,
): Handlers<"DescribeBackup" | "RunBackup" | "VerifyBackup" | "RestoreTopic"> {
  return {
    async DescribeBackup({ assesses }, { access }) {
      const notes = broker.config.given()["backup.url"] === NO_BACKUPS ? [TURNED_OFF] : [];
      if (broker.backups() === null) return { ...WITHOUT_BACKUPS, notes };
      const sees = (topic: string) => access.sees("topic", topic);
      const status = await withBackups(broker, (backups) => backups.status(sees, assesses));
      const problems = status.problems.map((text) => withoutHiddenTopics(access, text));
      return { ...status, problems, notes: [...notes, ...status.notes] };
    },

    async RunBackup({ acceptsLosses }, { access, progress }) {
      const sees = (topic: string) => access.sees("topic", topic);
      const report = await withBackups(broker, (backups) => backups.run(acceptsLosses, sees, progress));
      access.changed("backup made", { backup: report.id, acceptsLosses });
      return report;
    },

    async VerifyBackup({ backup }, { access, progress }) {
      const found = await withBackups(broker, (backups) => backups.verify(backup, progress));
      access.changed("backup verified", { backup: found.id, lostObjects: found.losses.length });
      return {
        ...found,
        gaps: found.gaps.filter(({ topic }) => access.sees("topic", topic)),
        verdict: found.verdict.map((line) => withoutHiddenTopics(access, line)),
        unreadableStubs: found.unreadableStubs.map((path) => withoutHiddenTopics(access, path)),
      };
    },

    async RestoreTopic(order, { access, ...call }) {
      const report = await withBackups(broker, (backups) => backups.restoreTopic(order, call));
      const { newName: topic, topic: from, validateOnly } = order;
      if (!validateOnly) access.changed("topic restored", { topic, from, url: report.url, backup: report.id });
      return { ...report, ...activeGroupsFor(access, report) };
    },
  };
}
