/** Backups. */

import { flag, text } from "../../../../operations/declaration.ts";
import { planBackup, planVerification } from "../../../operations/changes/backup.ts";
import { backupHealth } from "../../../operations/health.ts";
import { change, query, textsByName } from "./operation.ts";
import { counted, planCopyFor } from "./snapshots.ts";

export const backup = {
  backup: query({}, (_, client) => backupHealth(client)),
  runBackup: change({ acceptsLosses: flag }, (params, client) => planBackup(client, params)),
  verifyBackup: change({ backup: text.nullable() }, (params, client) => planVerification(client, params)),
  restoreBackedUpTopic: change(
    {
      backup: text.nullable(),
      topic: text,
      newName: text,
      settings: textsByName.optional(),
      acceptsLosses: flag,
      isEarlier: flag,
      counted,
    },
    (params, client) => {
      const { topic, newName, backup, acceptsLosses } = params;
      const kind = topic === newName ? "restore" : "clone";
      return planCopyFor(client, params, { ...params, kind, from: { url: null, backup, acceptsLosses } });
    },
  ),
};
