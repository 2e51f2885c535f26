/** Backups. */

import { change, query, text, textsByName } from "./operation.ts";
import { CommandFailure } from "../../../../base/command_errors.ts";
import { backupStatus, restoreBackedUpTopic, runBackup, verifyServedBackup } from "../../../operations/backup.ts";
import { configsOf } from "./topics.ts";

export const backup = {
  backup: query({}, (_, client) => backupStatus(client)),
  runBackup: change({}, (_, client) => runBackup(client)),
  verifyBackup: change({ backup: text }, async ({ backup }, client) => {
    const { losses } = await verifyServedBackup(client, backup);
    if (losses.length > 0) {
      throw new CommandFailure(losses.map(({ key, problem }) => `${key} is ${problem}.`).join(" "));
    }
  }),
  restoreBackedUpTopic: change(
    { backup: text, topic: text, newName: text, settings: textsByName.optional() },
    (order, client) => restoreBackedUpTopic(client, { ...order, url: null, configs: configsOf(order.settings) }),
  ),
};
