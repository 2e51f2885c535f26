/** Backups. */

import * as z from "zod";
import { text } from "../../../../operations/declaration.ts";
import { planBackup, planVerification } from "../../../operations/changes/backup.ts";
import { planCopy } from "../../../operations/changes/recovery.ts";
import { backupHealth } from "../../../operations/health.ts";
import { change, query, textsByName } from "./operation.ts";

const acceptsLosses = z.boolean().default(false);

export const backup = {
  backup: query({}, (_, client) => backupHealth(client)),
  runBackup: change({ acceptsLosses }, (params, client) => planBackup(client, params)),
  verifyBackup: change({ backup: text.nullable() }, (params, client) => planVerification(client, params)),
  restoreBackedUpTopic: change(
    { backup: text.nullable(), topic: text, newName: text, settings: textsByName.optional(), acceptsLosses },
    ({ backup, acceptsLosses, ...params }, client) => {
      const kind = params.topic === params.newName ? "restore" : "clone";
      return planCopy(client, { kind, ...params, from: { url: null, backup, acceptsLosses } });
    },
  ),
};
