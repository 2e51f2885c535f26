/** Finds out as whom a command has logged in. */

import type { Caller } from "../../lib/admin/operations/changes/lockout.ts";
import type { ClientSettings } from "../../lib/admin/operations/security.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { jaasOptions } from "../../lib/security/sasl/jaas.ts";

/** Only a login with a password tells the user's name. */
export function callerOf(client: ClusterClient, settings: ClientSettings): Caller {
  const jaas = jaasOptions(settings["sasl.jaas.config"] ?? "");
  const hasPassword = settings["security.protocol"]?.startsWith("SASL") && jaas.get("tokenauth") !== "true";
  return { client, user: hasPassword ? settings["sasl.username"] ?? jaas.get("username") ?? null : null };
}
