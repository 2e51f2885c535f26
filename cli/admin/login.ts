/** How commands authenticate: by flags, else by `KAAS_CLIENT_*` variables, else by a `client.properties` of Kafka's. */

import { pathToFileURL } from "node:url";
import { Option } from "@commander-js/extra-typings";
import type { ClientSettings } from "../../lib/admin/operations/security.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { ConfigProviders } from "../../lib/config/config_providers.ts";
import { parseProperties } from "../../lib/config/properties.ts";
import { MAX_SETTINGS } from "../../lib/config/settings.ts";
import type { Connect } from "../../lib/network/client/connection.ts";
import { readInputText } from "../../lib/volume/disk/input_file.ts";
import { type CommandContext, isSwitchedOn } from "../command_context.ts";
import { settingWithHome } from "../home_paths.ts";
import { processTerminal } from "../terminal.ts";
import { isClientSetting, meantName } from "./client_names.ts";
import type { KubeSelection } from "./kube_bootstrap.ts";

/** Flag, description and environment variable of each option. */
const loginFlags = {
  commandConfig: ["--command-config <FILE>", "Kafka's client.properties", "CONFIG"],
  username: ["--username <NAME>", "authenticate as this user", "USERNAME"],
  loginPasswordFile: [
    "--login-password-file <FILE>",
    "file with that user's password (default: KAAS_CLIENT_PASSWORD, or a prompt)",
    "PASSWORD_FILE",
  ],
  saslMechanism: ["--sasl-mechanism <NAME>", "SCRAM-SHA-512 by default, SCRAM-SHA-256 or PLAIN", "SASL_MECHANISM"],
  tokenFile: ["--token-file <FILE>", "authenticate with the OAuth token in this file", "TOKEN_FILE"],
  tls: ["--tls", "use TLS; the other --tls flags imply it", "TLS"],
  tlsCa: ["--tls-ca <FILE>", "also trust the CA certificates in this file", "TLS_CA"],
  tlsCert: ["--tls-cert <FILE>", "client certificate and its key, PEM", "TLS_CERT"],
  tlsKey: ["--tls-key <FILE>", "the client's private key, if it is in a separate file", "TLS_KEY"],
} as const;

export type LoginOptions = { readonly [K in keyof typeof loginFlags]?: string | true };

type Address = KubeSelection & { readonly bootstrap?: string | undefined };

/** Adds the options to a command. */
export function addLoginOptions(command: { addOption(option: Option): unknown }): void {
  for (const [flag, doc, variable] of Object.values(loginFlags)) {
    command.addOption(new Option<"">(flag as "", `${doc} (KAAS_CLIENT_${variable})`).helpGroup("Authentication:"));
  }
}

/** Returns whether a flag or variable says how to authenticate. */
export function namesLogin(environment: CommandContext["environment"], options: LoginOptions): boolean {
  return Object.entries(loginFlags).some(([name, [, , variable]]) =>
    options[name as keyof LoginOptions] || environment[`KAAS_CLIENT_${variable}`]
  );
}

/** @throws {UsageError} if a variable is nearly one that says where to connect, or how */
function refuseMisspelledVariables(environment: CommandContext["environment"]): void {
  const own = ["PASSWORD", ...Object.values(loginFlags).map(([, , name]) => name)].map((name) => `KAAS_CLIENT_${name}`);
  const given = Object.keys(environment).filter((name) => /^KAAS_/i.test(name) && environment[name] !== "");
  for (const name of given) {
    const meant = meantName(name, given, [...own, "KAAS_BOOTSTRAP", "KAAS_PROFILE"]);
    if (meant) throw new UsageError([`${name}: unknown variable, did you mean ${meant}?`]);
  }
}

/** Refuses a file that is the wrong one, or a template that was not filled in. The default would be another cluster. */
function refuseEmptyFile({ environment }: CommandContext, options: LoginOptions & Address, file: ClientSettings): void {
  const path = options.commandConfig ?? environment.KAAS_CLIENT_CONFIG;
  const { bootstrap, cluster, namespace, kubeContext } = options;
  if (!path || (bootstrap ?? cluster ?? namespace ?? kubeContext ?? environment.KAAS_BOOTSTRAP)) return;
  if (file["bootstrap.servers"] !== "" && Object.keys(file).some(isClientSetting)) return;
  throw new UsageError([`${path} names no cluster; set bootstrap.servers in it, or give --bootstrap`]);
}

/** Reads what the options name, and asks for a password that is missing. @throws {UsageError} */
export async function loginOf(
  context: CommandContext,
  options: LoginOptions & Address,
  file: ClientSettings,
): Promise<{ settings: ClientSettings; connect?: Connect }> {
  refuseMisspelledVariables(context.environment);
  refuseEmptyFile(context, options, file);
  try {
    const settings = await settingsOf(context, options, file);
    if (settings["security.protocol"] === "PLAINTEXT") return { settings };
    const { secureConnector } = await import("../../lib/admin/operations/security.ts");
    return { settings, connect: await secureConnector(settings) };
  } catch (error) {
    throw new UsageError([`cannot authenticate: ${errorText(error, { forPeople: true })}`]);
  }
}

/** Reads the `client.properties` that the options name, and fills in its placeholders. @throws {UsageError} */
export async function clientFileOf({ environment }: CommandContext, options: LoginOptions): Promise<ClientSettings> {
  const path = options.commandConfig?.toString() ?? environment.KAAS_CLIENT_CONFIG;
  if (options.commandConfig === "") throw new UsageError(["--command-config: expected the path of a file"]);
  const settings: ClientSettings = {};
  try {
    const all = parseProperties(path ? await readInputText(path) : "");
    if (all.size > MAX_SETTINGS) throw new Error(`it has more than ${MAX_SETTINGS} entries`);
    // librdkafka's name for it.
    const mechanism = all.get("sasl.mechanism") ?? all.get("sasl.mechanisms");
    if (mechanism) all.set("sasl.mechanism", mechanism);
    const names = [...all.keys()];
    const providers = new ConfigProviders((name) => all.get(name)?.value, {
      environment,
      readTextFile: readInputText,
    });
    for (const [name, { value, line }] of all) {
      const meant = meantName(name, names);
      if (meant) throw new Error(`line ${line}: unknown setting ${name}, did you mean ${meant}?`);
      // Without `config.providers`, values that look like placeholders are literal. At worst, authentication fails.
      const filled = all.has("config.providers")
        ? await providers.fill(value, /password|secret|jaas/.test(name))
        : value;
      settings[name] = settingWithHome(name, filled, environment);
    }
  } catch (error) {
    throw new UsageError([`cannot use ${path}: ${errorText(error, { forPeople: true })}`]);
  }
  return settings;
}

async function settingsOf(
  { environment }: CommandContext,
  options: LoginOptions,
  file: ClientSettings,
): Promise<ClientSettings> {
  const given = (name: keyof LoginOptions) =>
    (options[name] ?? environment[`KAAS_CLIENT_${loginFlags[name][2]}`])?.toString() || undefined;
  const user = given("username");
  const passwordFile = given("loginPasswordFile");
  const tokenFile = given("tokenFile");
  const settings = { ...file };
  // The secrets of the file's user must be neither tried for another user, nor saved in that user's profile.
  if (user && user !== (file["sasl.username"] ?? user)) delete settings["sasl.password"];
  const overrides = {
    "sasl.mechanism": given("saslMechanism") ?? (tokenFile && !options.username ? "OAUTHBEARER" : undefined),
    "sasl.username": user,
    "sasl.password": passwordFile ? await readPassword(passwordFile) : environment.KAAS_CLIENT_PASSWORD,
    "sasl.oauthbearer.token.endpoint.url": tokenFile &&
      pathToFileURL(tokenFile === "-" ? "/dev/stdin" : tokenFile).href,
    "ssl.truststore.location": given("tlsCa"),
    "ssl.keystore.location": given("tlsCert"),
    "ssl.keystore.key.location": given("tlsKey"),
  };
  for (const [name, value] of Object.entries(overrides)) if (value) settings[name] = value;
  if (user && settings["sasl.mechanism"] !== "OAUTHBEARER") {
    delete settings["sasl.jaas.config"];
    settings["sasl.password"] ??= await askPassword(`Password of ${user}`, "--login-password-file");
  }
  let protocol = (settings["security.protocol"] ?? "PLAINTEXT").toUpperCase();
  const isTls = options.tls ?? isSwitchedOn(environment, "KAAS_CLIENT_TLS");
  if (isTls || given("tlsCa") || given("tlsCert") || given("tlsKey")) {
    protocol = protocol.replace("PLAINTEXT", "SSL");
  }
  if (user || tokenFile) protocol = protocol.replace(/^(SASL_)?/, "SASL_");
  return { ...settings, "security.protocol": protocol };
}

/** Reads a password from a file, or from stdin if `path` is `-`. White space around it is not part of it. */
export async function readPassword(path: string): Promise<string> {
  const text = await readInputText(path).catch((error) => {
    throw new UsageError([`cannot read ${path}: ${error.message}`]);
  });
  const password = text.trim();
  if (/[\r\n]/.test(password)) throw new UsageError([`${path} has several lines, expected only a password`]);
  return password;
}

/** Asks on the terminal, without echo. @throws {UsageError} that recommends `flag`, if there is no terminal */
export async function askPassword(question: string, flag: string): Promise<string> {
  if (!Deno.stdin.isTerminal()) throw new UsageError([`there is no terminal to ask for the password; use ${flag}`]);
  const { err } = processTerminal();
  const byte = new Uint8Array(1);
  const decoder = new TextDecoder();
  const typed: string[] = [];
  Deno.stdin.setRaw(true);
  try {
    err(`${question}: `);
    while (await Deno.stdin.read(byte) !== null) {
      const key = decoder.decode(byte, { stream: true });
      if (key === "\r" || key === "\n") return typed.join("");
      if (key === "\x03" || key === "\x04") break;
      if (key === "\x7f" || key === "\b") typed.pop();
      else typed.push(...key);
    }
    throw new CommandFailure("interrupted");
  } finally {
    Deno.stdin.setRaw(false);
    err("\n");
  }
}
