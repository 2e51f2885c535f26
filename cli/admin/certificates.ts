/** `kaas certificates`: certificates for trying out TLS, and the principal of a certificate. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, integerFrom } from "./cluster_options.ts";

export function certificatesCommand(context: CommandContext) {
  const actions = () => import("./actions/certificates_actions.ts");
  return new Command("certificates")
    .description("Create certificates for trying out TLS, and show the principal of a certificate.")
    .addCommand(
      new Command("create")
        .description("Create a CA, and key pairs for brokers and clients. Existing files are kept.")
        .argument("<DIR>", "folder for the files")
        .option("--host <HOST>", "name or address of a broker (repeatable; default: localhost)", collect)
        .option("--client <NAME>", "also create a key pair for the user CN=NAME (repeatable)", collect)
        .option("--days <N>", "days for which the certificates are valid", integerFrom(1), 365)
        .action(async (folder, options) => (await actions()).create(context, folder, options)),
    )
    .addCommand(
      new Command("show")
        .description("Show the certificates in a file, and the principals that they map to.")
        .argument("<FILE>", "PEM, PKCS#12 or JKS")
        .option("--rules <RULES>", "the brokers' ssl.principal.mapping.rules", "DEFAULT")
        .option("--password-file <FILE>", "password of a PKCS#12 or JKS file")
        .option("--json", "print JSON instead of a table")
        .action(async (file, options) => (await actions()).show(context, file, options)),
    );
}
