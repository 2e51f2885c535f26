/** Implements `kaas certificates`. */

import { join } from "node:path";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { table } from "../../../lib/base/text_table.ts";
import { issueCertificate, type KeyPair } from "../../../lib/security/tls/issuing.ts";
import { certificatesIn, identityIn, storeAsPem } from "../../../lib/security/tls/key_stores.ts";
import { principalMapper } from "../../../lib/security/tls/principal_names.ts";
import { readIfExists } from "../../../lib/volume/disk/atomic_replace.ts";
import { readInput } from "../../../lib/volume/disk/input_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { printResult } from "../cluster_options.ts";
import { readPassword } from "../login.ts";

export async function create(
  context: CommandContext,
  folder: string,
  { host: hosts = ["localhost", "127.0.0.1", "::1"], client = [], days }: {
    host?: string[];
    client?: string[];
    days: number;
  },
): Promise<void> {
  const unfit = client.find((name) => !/^\w[\w.@-]*$/.test(name) || name === "ca" || name === "broker");
  if (unfit !== undefined) {
    throw new UsageError([`--client: ${JSON.stringify(unfit)} cannot be used as a file name; choose another name`]);
  }
  await context.giveUp("env", "net", "sys");
  const nowMs = Date.now();
  /** Returns the content of a file, and creates it first if it is missing. */
  const ensure = async (name: string, what: string, make: () => Promise<string>) => {
    const path = join(folder, name);
    const present = await readIfExists(realDisk, path);
    const text = present === null ? await make() : new TextDecoder().decode(present);
    if (present === null) {
      await Deno.writeTextFile(path, text, { createNew: true, mode: name.endsWith(".crt") ? 0o644 : 0o600 });
    }
    context.terminal.out(`${present === null ? "Created" : "Kept"} ${path}: ${what}\n`);
    return text;
  };
  const issue = (commonName: string, issuer: KeyPair | null, hosts: string[] = []) => () =>
    issueCertificate({ commonName, issuer, hosts, nowMs, days }).then(({ cert, key }) =>
      cert + (issuer?.cert ?? "") + key
    );
  try {
    await Deno.mkdir(folder, { recursive: true });
    const ca = identityIn(
      await ensure("ca.pem", "the CA certificate with its private key", issue("kaas trial CA", null)),
      null,
      nowMs,
    );
    await ensure("ca.crt", "the trust store of clients and brokers", () => Promise.resolve(ca.cert));
    await ensure("broker.pem", "the key store of brokers", issue("broker", ca, hosts));
    for (const name of client) await ensure(`${name}.pem`, `the key store of User:CN=${name}`, issue(name, ca));
  } catch (error) {
    throw new CommandFailure(`${folder}: ${errorText(error, { forPeople: true })}`);
  }
}

export async function show(
  context: CommandContext,
  file: string,
  options: { rules: string; passwordFile?: string; json?: true },
): Promise<void> {
  await context.giveUp("env", "net", "write", "sys");
  const password = options.passwordFile === undefined ? null : await readPassword(options.passwordFile);
  try {
    const nameOf = principalMapper(options.rules);
    const rows = certificatesIn(storeAsPem(await readInput(file), password)).map(
      ({ subject, issuer, notAfterMs }) => {
        const name = nameOf(subject);
        return { principal: name && `User:${name}`, subject, issuer, expires: new Date(notAfterMs).toISOString() };
      },
    );
    const cells = rows.map((
      row,
    ) => [row.principal ?? "refused: no rule matches", row.subject, row.issuer, row.expires]);
    printResult(context, options, rows, () => table(["PRINCIPAL", "SUBJECT", "ISSUER", "EXPIRES"], cells));
  } catch (error) {
    throw new CommandFailure(`${file}: ${errorText(error, { forPeople: true })}`);
  }
}
