/** Shared by the commands that connect to brokers: bootstrap address, timeout and output formatting. */

import { type Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { ClientSettings } from "../../lib/admin/operations/security.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { KafkaError } from "../../lib/base/errors.ts";
import { exactJson } from "../../lib/base/int64.ts";
import { formatAddress, type HostAndPort } from "../../lib/base/ip_address.ts";
import { parseDurationMs } from "../../lib/base/units.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { clusterFolderOf } from "../../lib/volume/layout.ts";
import type { CommandContext } from "../command_context.ts";
import { withProfile } from "../profiles/store.ts";
import { secureFolder } from "../secure/settings.ts";
import type { KubeSelection } from "./kube_bootstrap.ts";
import { addLoginOptions, clientFileOf, loginOf, type LoginOptions, namesLogin } from "./login.ts";

/** Options of every command that connects to brokers. */
export interface ConnectedOptions extends KubeSelection, LoginOptions {
  readonly bootstrap?: string | undefined;
  readonly profile?: string | undefined;
  /** In seconds. */
  readonly timeout?: number | undefined;
  readonly json?: true | undefined;
}

const DEFAULT_BOOTSTRAP = "localhost:9092";
/** Where the images and the systemd unit keep their data. */
const USUAL_DATA_FOLDERS = ["/data", "/var/lib/kaas"];
const DEFAULT_TIMEOUT_S = 15;

/** Adds `--bootstrap`, the Kubernetes discovery and authentication options, `--timeout` and `--json` to a command. */
export function withClusterOptions<Args extends unknown[], Opts extends Record<string, unknown>>(
  command: Command<Args, Opts>,
  jsonHelp = "print JSON instead of tables",
) {
  return withConnectionOptions(command)
    .option(
      "--timeout <DURATION>",
      `how long to wait for a response (default: ${DEFAULT_TIMEOUT_S}s)`,
      secondsFrom(0.001),
    )
    .option("--json", jsonHelp);
}

/** Adds only the options that say where the cluster is, and how to authenticate. */
export function withConnectionOptions<Args extends unknown[], Opts extends Record<string, unknown>>(
  command: Command<Args, Opts>,
) {
  const result = command
    .option(
      "-b, --bootstrap <HOST:PORT>",
      `comma-separated bootstrap brokers (default: ${DEFAULT_BOOTSTRAP}; environment: KAAS_BOOTSTRAP)`,
    )
    .option("--profile <NAME>", "use a saved address and credentials (environment: KAAS_PROFILE)")
    .option("--cluster <NAME>", "find this cluster's brokers through Kubernetes (default: the only cluster)")
    .option("--namespace <NAME>", "namespace of the cluster (default: the kubeconfig's, or the pod's)")
    .option("--kube-context <NAME>", "context of the kubeconfig (default: its current one)");
  addLoginOptions(command);
  return result;
}

/** Runs `run` with a client of the cluster that the options name, and with the settings of that client. */
export async function withCluster<T>(
  context: CommandContext,
  options: ConnectedOptions,
  run: (client: ClusterClient, settings: ClientSettings) => Promise<T>,
): Promise<T> {
  const { settings, ...connection } = await connectionOf(context, options);
  const local = await localConnectionOf(context, options);
  await context.giveUp("env", "write", "sys");
  const client = new ClusterClient({ ...connection, ...local });
  client.waitsForStorage = false;
  try {
    return await run(client, settings);
  } catch (error) {
    throw error instanceof KafkaError ? new CommandFailure(error.message) : error;
  } finally {
    client.close();
  }
}

/** Works out where to connect, and how. @throws {UsageError} */
export async function connectionOf(given: CommandContext, options: ConnectedOptions) {
  const context = { ...given, environment: await withProfile(given.environment, options, hasClusterFlag(options)) };
  const timeoutMs = Math.round((options.timeout ?? DEFAULT_TIMEOUT_S) * 1000);
  const file = await clientFileOf(context, options);
  const bootstrap = await bootstrapOf(context, options, timeoutMs, file["bootstrap.servers"]?.replace(/\w+:\/\//g, ""));
  const { settings, connect } = await loginOf(context, options, file);
  return {
    bootstrap,
    timeoutMs,
    connect,
    settings: { ...settings, "bootstrap.servers": bootstrap.map(formatAddress).join() },
  };
}

/**
 * Returns how to reach the broker on this machine, unless anything names a cluster or credentials. A data folder that
 * this user may not read is named only if the default address fails too, since an open broker needs no secret.
 */
async function localConnectionOf(context: CommandContext, options: ConnectedOptions) {
  if (hasClusterFlag(options)) return null;
  const environment = await withProfile(context.environment, options, false);
  if (environment.KAAS_BOOTSTRAP || namesLogin(environment, options)) return null;
  const given = (environment.KAAS_DATA || environment.KAFKA_LOG_DIRS)?.split(",", 1);
  let unreadable: string | undefined;
  for (const folder of given ?? USUAL_DATA_FOLDERS) {
    const error = await Array.fromAsync(Deno.readDir(clusterFolderOf(folder))).then(() => null, (error) => error);
    if (error instanceof Deno.errors.PermissionDenied) unreadable = folder;
    if (error !== null) continue;
    const { brokersOfVolume } = await import("../../lib/admin/operations/volume_brokers.ts");
    return await brokersOfVolume(folder, await caCertsOf(folder), { onThisMachine: true });
  }
  return unreadable === undefined ? null : {
    unreachableAdvice: `this user may not read the data folder ${unreadable}; run the command as the broker's user, ` +
      "as with sudo -u kaas, or name a broker with --bootstrap HOST:PORT",
  };
}

/** Returns the CA that `--secure` has made in a data folder, in PEM, if there is one. */
export function caCertsOf(dataFolder: string): Promise<string[]> {
  return Deno.readTextFile(`${secureFolder(dataFolder)}/ca.crt`).then((pem) => [pem], () => []);
}

/** Reports whether a flag says which cluster to connect to. */
export function hasClusterFlag(options: ConnectedOptions): boolean {
  return (options.bootstrap ?? options.profile ?? options.commandConfig) !== undefined ||
    usesKubernetesDiscovery(options);
}

/** Reports whether the brokers are to be discovered through Kubernetes. */
export function usesKubernetesDiscovery({ cluster, namespace, kubeContext }: KubeSelection): boolean {
  return cluster !== undefined || namespace !== undefined || kubeContext !== undefined;
}

async function bootstrapOf(
  context: CommandContext,
  options: ConnectedOptions,
  timeoutMs: number,
  inFile: string | undefined,
): Promise<readonly HostAndPort[]> {
  const { bootstrap } = options;
  if (usesKubernetesDiscovery(options)) {
    if (bootstrap !== undefined) {
      const problem = "--bootstrap: cannot be combined with --cluster, --namespace, --kube-context";
      throw new UsageError([problem]);
    }
    const { kubeBootstrap } = await import("./kube_bootstrap.ts");
    return [await kubeBootstrap(context, options, timeoutMs)];
  }
  const { KAAS_BOOTSTRAP } = context.environment;
  const source = bootstrap === undefined && KAAS_BOOTSTRAP ? "KAAS_BOOTSTRAP" : "--bootstrap";
  const given = bootstrap ?? (KAAS_BOOTSTRAP || inFile || DEFAULT_BOOTSTRAP);
  return given.split(",").map((text) => hostAndPort(text.trim(), source));
}

/** Prints a result: as JSON with `--json`, otherwise formatted by `text`. */
export function printResult<T>(
  { terminal }: CommandContext,
  options: ConnectedOptions,
  result: T,
  text: (result: T) => string,
) {
  terminal.out(options.json === true ? `${exactJson(result, 2)}\n` : text(result));
}

/** Puts values of a repeatable option into a list. */
export function collect(value: string, previous: string[] | undefined): string[] {
  return [...previous ?? [], value];
}

/** Like {@link collect}, for values that may also be separated by commas. */
export function commaSeparated(text: string, previous: string[] | undefined): string[] {
  return [...previous ?? [], ...text.split(",").map((one) => one.trim()).filter((one) => one !== "")];
}

/** Returns an option parser for integers of at least `min`. */
export function integerFrom(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (value > max) throw new InvalidArgumentError(`Expected an integer of at most ${max}.`);
    // To many people, 2.000 is two thousand.
    if (/[.,]/.test(text)) throw new InvalidArgumentError("Expected an integer without a point or a comma.");
    if (text.trim() !== "" && Number.isSafeInteger(value) && value >= min) return value;
    throw new InvalidArgumentError(`Expected an integer of at least ${min}.`);
  };
}

/** The longest that a request's timeout of 32 bits can be. */
const MAX_SECONDS = 24 * 86_400;

/** Returns an option parser for durations of at least `min` seconds. The result, and a bare number, are in seconds. */
export function secondsFrom(min: number): (text: string) => number {
  return (text) => {
    const value = parseDurationMs(/^[\d.]+$/.test(text) ? `${text}s` : text) / 1000;
    if (value >= min && value <= MAX_SECONDS) return value;
    throw new InvalidArgumentError(`Expected a duration from ${min}s to 24d, such as 30s or 5m.`);
  };
}

export function hostAndPort(text: string, source: string): HostAndPort {
  const match = /^(?:\[([0-9A-Fa-f:.%]+)\]|([^[\]:\s]+))(?::(\d{1,5}))?$/.exec(text);
  const port = Number(match?.[3] ?? 9092);
  if (match === null || port > 65535) {
    throw new UsageError([
      `${source}: ${JSON.stringify(text)} is not accepted, expected HOST:PORT, such as localhost:9092`,
    ]);
  }
  return { host: match[1] ?? match[2], port };
}
