/** What a person must know and do after the restore of a whole cluster. Each indented line is a command to paste. */

import { storedUsers } from "../../../lib/admin/operations/users.ts";
import { readInheritance } from "../../../lib/backup/settings/inheritance.ts";
import { type SavedSettings, startFlags, WAIVER_SETTING } from "../../../lib/backup/settings/saved_settings.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { formatAddress, isWildcard } from "../../../lib/base/ip_address.ts";
import { exists } from "../../../lib/volume/disk/exists.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { ADMINISTRATOR, clientFileIn, secureFolder } from "../../secure/settings.ts";
import { withState } from "../volume_state.ts";

interface Restored {
  /** What the user types to run kaas. */
  readonly kaas: string;
  readonly dataFolder: string;
  readonly settings: SavedSettings | null;
  readonly isSecure: boolean;
  readonly isDrill: boolean;
}

/** A drill runs beside the original cluster, so no printed command may lead to that cluster's ports. */
function withDrillPorts(settings: SavedSettings): SavedSettings {
  const shifted = (port: number): number => port && (port < 20_000 ? port + 10_000 : port - 10_000);
  return { ...settings, listeners: settings.listeners.map((one) => ({ ...one, port: shifted(one.port) })) };
}

/** Returns lines of text. @throws {CommandFailure} @throws {DiskError} */
export async function restoreAdvice(
  context: CommandContext,
  dataFolder: string,
  { url, isLossless }: { readonly url: string; readonly isLossless?: boolean },
): Promise<string[]> {
  const { settings: saved, isDrill = false } = (await readInheritance(realDisk, dataFolder))!;
  const settings = isDrill && saved ? withDrillPorts(saved) : saved;
  const isSecure = settings?.isSecure ?? await exists(realDisk, secureFolder(dataFolder));
  const restored = { kaas: context.invocation ?? "kaas", dataFolder, settings, isSecure, isDrill };
  const { mechanisms } = await withState(context, dataFolder, storedUsers);
  return [
    ...isDrill
      ? ["This is a drill: it makes no backups in that object store, and can be thrown away at any time."]
      : [],
    `Every broker needs ${url.startsWith("file:") ? `${url} at the same path` : "this command's AWS_* variables"}.`,
    "",
    ...isLossless ? [] : [
      "Topics, records, group offsets, settings, quotas, users, passwords, tokens and ACLs went back to that time.",
      "Repeat later changes: a deleted user, an old password or a revoked permission is valid again.",
      "",
    ],
    ...startAdvice(restored),
    "",
    ...loginAdvice(restored, [...mechanisms.keys()]),
  ];
}

function startAdvice({ kaas, dataFolder, settings, isSecure, isDrill }: Restored): string[] {
  // The folder has a cluster now, so a broker that finds none there lacks the volume.
  const command = `  ${kaas} broker --data ${shellWord(dataFolder)} --set cluster.create.enable=false`;
  if (settings === null) {
    return [
      "This backup lacks the brokers' static settings, such as retention, listeners, the authorizer and backup.url.",
      "So the retention above assumes the defaults. A restore with --config retention.ms=-1 keeps records of any age.",
      `A broker refuses to start until you add them, and confirm that with --set ${WAIVER_SETTING}=all:`,
      isSecure ? `${command} --secure` : command,
    ];
  }
  const lines = ["Brokers inherit these settings unless you override them. Any files that they refer to must exist:"];
  for (const [name, text] of Object.entries(settings.values)) lines.push(`- ${name}=${text}`);
  if (settings.secrets.length > 0) {
    lines.push("A backup holds no secrets. A broker refuses to start until it is given these again:");
    for (const name of settings.secrets) lines.push(`- ${name}`);
  }
  return [
    ...lines,
    isDrill
      ? "Start a broker on other ports than the original cluster's:"
      : "Start the brokers as before, or with this command and their own --advertise and --node-id, if they need those:",
    [command, ...startFlags(settings)].join(" "),
  ];
}

/** Returns whether the brokers were given their key, so that the CA of `--secure` did not sign it. */
function hasOwnKey(settings: SavedSettings | null): boolean {
  return settings?.values["ssl.keystore.location"] !== undefined || !!settings?.secrets.includes("ssl.keystore.key");
}

/** @param users those who have a stored password */
function loginAdvice({ kaas, dataFolder, settings, isSecure, isDrill }: Restored, users: readonly string[]): string[] {
  const listener = settings?.listeners.find(({ protocol }) => protocol.startsWith("SASL"));
  const { host = "localhost", port = 19092 } = listener ?? settings?.listeners[0] ?? {};
  const bootstrap = `--bootstrap ${shellWord(formatAddress({ host: isWildcard(host) ? "localhost" : host, port }))}`;
  const ownCa = isDrill && isSecure && !hasOwnKey(settings)
    ? ` --tls-ca ${shellWord(`${secureFolder(dataFolder)}/ca.crt`)}`
    : "";
  const caution = isDrill
    ? [
      `Client files and profiles name the original cluster${
        ownCa && " and its CA"
      }, so always add ${bootstrap}${ownCa}.`,
    ]
    : [];
  const logIn = (user: string, flags: string) => [
    ...caution,
    `Former passwords and client files work. If the password of ${user} is lost, set a new one, and authenticate ` +
    "with it:",
    `  ${kaas} users ${users.includes(user) ? "set-password" : "create"} ${shellWord(user)} ` +
    `--data ${shellWord(dataFolder)}`,
    `  ${kaas} topics list ${flags} --username ${shellWord(user)}`,
  ];
  const clientFile = `--command-config ${shellWord(clientFileIn(dataFolder))}`;
  if (isSecure) return logIn(ADMINISTRATOR, isDrill ? `${clientFile} ${bootstrap}` : clientFile);
  const superUsers = settings?.values["super.users"]?.split(";").map((principal) => principal.trim());
  const user = users.find((name) => superUsers?.includes(`User:${name}`));
  if (listener === undefined || user === undefined) {
    return isDrill ? caution : ["Clients connect and authenticate as before."];
  }
  const lines = logIn(user, `${bootstrap}${listener.protocol === "SASL_SSL" ? " --tls" : ""}`);
  return [...lines, "Add the --tls-ca, --tls-cert or --sasl-mechanism that your clients use."];
}
