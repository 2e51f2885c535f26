/** Backups. */

import { CommandFailure } from "../../../../base/command_errors.ts";
import { restoreBackedUpTopic, runBackup, unreadableRecords, verifyServedBackup } from "../../../operations/backup.ts";
import { backupHealth } from "../../../operations/health.ts";
import { change, query, text, textsByName } from "./operation.ts";
import { configsOf } from "./topics.ts";

export const backup = {
  backup: query({}, (_, client) => backupHealth(client)),
  runBackup: change({}, (_, client) => runBackup(client)),
  verifyBackup: change({ backup: text }, async ({ backup }, client) => {
    const found = await verifyServedBackup(client, backup);
    const lines = [...unreadableRecords(found), ...found.losses.map(({ key, problem }) => `${key} is ${problem}`)];
    if (found.isComplete && lines.length === 0) return;
    throw new CommandFailure([...found.verdict, ...lines.map((line) => `${line}.`)].join(" "));
  }),
  restoreBackedUpTopic: change(
    { backup: text, topic: text, newName: text, settings: textsByName.optional() },
    (params, client) => restoreBackedUpTopic(client, { ...params, url: null, configs: configsOf(params.settings) }),
  ),
};
