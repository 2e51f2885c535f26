/** Implements `kaas users`. */

import { servedAcls } from "../../../lib/admin/operations/acls.ts";
import { clientProperties, type ClientSettings } from "../../../lib/admin/operations/security.ts";
import { servedUsers, storedUsers, storePassword, type Users } from "../../../lib/admin/operations/users.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { stopOnFailure } from "../../../lib/base/lifecycle.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { table } from "../../../lib/base/text_table.ts";
import { topicNameProblem } from "../../../lib/cluster/topics/topic_name.ts";
import { BrokerRefusal } from "../../../lib/network/client/broker_refusal.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import { type Acl, WILDCARD } from "../../../lib/security/authorization/acl.ts";
import { randomText } from "../../../lib/security/sasl/scram.ts";
import { isDescriptor } from "../../../lib/volume/disk/input_file.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { askPassword, readPassword } from "../login.ts";
import { withVolumeState } from "../volume_state.ts";
import { aclTable } from "./acls_actions.ts";

interface UserOptions extends ConnectedOptions {
  readonly data?: string;
  readonly passwordFile?: string;
  readonly produce?: string[];
  readonly consume?: string[];
  readonly group?: string[];
  readonly clientFile?: string;
}

/** The connection of a command without `--data`. */
interface Session {
  readonly client: ClusterClient;
  readonly settings: ClientSettings;
}

export function list(context: CommandContext, options: UserOptions): Promise<void> {
  return withUsers(context, options, ({ mechanisms }) => {
    const rows = [...mechanisms.keys()].sort().map((user) => ({ user, mechanisms: mechanisms.get(user)! }));
    printResult(
      context,
      options,
      rows,
      () => table(["USER", "MECHANISMS"], rows.map((row) => [row.user, row.mechanisms.join()])),
    );
  });
}

export function setPassword(
  context: CommandContext,
  options: UserOptions,
  user: string,
  isNew: boolean,
): Promise<void> {
  if (user === "" || user.startsWith("User:")) throw new UsageError(["NAME: expected a name without User:"]);
  const { clientFile } = options;
  const acls = aclsOf(user, options);
  if (options.data !== undefined && (acls.length > 0 || clientFile !== undefined)) {
    throw new UsageError(["--data: --produce, --consume, --group and --client-file need a running broker"]);
  }
  const giveUp: CommandContext["giveUp"] = (...rights) =>
    context.giveUp(...rights.filter((one) => one !== "write" || clientFile === undefined));
  return withUsers({ ...context, giveUp }, options, async (users, session) => {
    if (users.mechanisms.has(user) === isNew) {
      throw new CommandFailure(
        isNew
          ? `user ${user} exists; change the password with kaas users set-password, or the permissions with kaas acls`
          : `there is no user ${user}`,
      );
    }
    const password = await newPassword(user, options);
    if (clientFile !== undefined) await writeClientFile(clientFile, session!, user, password);
    // The user comes last, so that the command can be repeated after a failure.
    await stopOnFailure({ stop: async () => void (clientFile && await Deno.remove(clientFile)) }, async () => {
      if (acls.length > 0) await grant(session!, acls);
      await storePassword(users, user, password);
    });
    printResult(
      context,
      options,
      { user, clientFile, ...acls.length > 0 && { acls } },
      () =>
        `${isNew ? "Created user" : "Changed the password of"} ${user}.\n` + (acls.length > 0 ? aclTable(acls) : "") +
        (clientFile === undefined ? "" : `Authenticate with --command-config ${clientFile}\n`),
    );
  });
}

export function remove(context: CommandContext, options: UserOptions, user: string): Promise<void> {
  return withUsers(context, options, async (users) => {
    const mechanisms = users.mechanisms.get(user);
    if (mechanisms === undefined) throw new CommandFailure(`there is no user ${user}`);
    for (const mechanism of mechanisms) await users.alter(user, mechanism, null);
    printResult(context, options, { user }, () => `Deleted user ${user}.\n`);
  });
}

function aclsOf(user: string, { produce = [], consume = [], group }: UserOptions): Acl[] {
  const allow = (
    operation: Acl["operation"],
    type: Acl["type"],
    name: string,
    patternType: Acl["patternType"] = "literal",
  ): Acl => (
    { principal: `User:${user}`, host: WILDCARD, permission: "Allow", operation, type, name, patternType }
  );
  const problems = [...produce, ...consume].flatMap((topic) => topicNameProblem(topic) ?? []);
  if (user === WILDCARD) problems.push("NAME: * stands for everybody");
  if (problems.length > 0) throw new UsageError(problems);
  const ownGroups = consume.length > 0
    ? [allow("Read", "group", user), allow("Read", "group", `${user}.`, "prefix")]
    : [];
  return [
    ...produce.map((topic) => allow("Write", "topic", topic)),
    ...consume.map((topic) => allow("Read", "topic", topic)),
    ...group?.map((name) => allow("Read", "group", name)) ?? ownGroups,
  ];
}

/** Creates the ACLs, and those of their topics that are missing. @throws {BrokerRefusal} */
async function grant({ client }: Session, acls: readonly Acl[]): Promise<void> {
  await servedAcls(client).create(acls);
  const names = new Set(acls.filter(({ type }) => type === "topic").map(({ name }) => name));
  const { topics } = await client.controller(createTopicsRequest, createTopicsResponse, {
    topics: Array.from(
      names,
      (name) => ({ name, numPartitions: -1, replicationFactor: -1, assignments: [], configs: [] }),
    ),
    timeoutMs: client.timeoutMs,
  });
  const failed = topics.find(({ errorCode }) =>
    errorCode !== ErrorCode.NONE && errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS
  );
  if (failed !== undefined) throw new BrokerRefusal(`topic ${failed.name}`, failed.errorCode, failed.errorMessage);
}

/** Writes a new file with which the user reaches the same listener as this command. @throws {CommandFailure} */
async function writeClientFile(path: string, { settings }: Session, user: string, password: string): Promise<void> {
  const protocol = settings["security.protocol"]!;
  if (!protocol.startsWith("SASL")) {
    throw new CommandFailure("--client-file: connect to a listener that asks for a password");
  }
  const { trustedCertificates } = await import("../../../lib/security/tls/client_tls.ts");
  const caCerts = (await trustedCertificates(settings)).map(({ pem }) => pem).join("");
  const text = clientProperties({
    bootstrap: settings["bootstrap.servers"]!,
    hasTls: protocol.endsWith("SSL"),
    caCerts,
    user,
    password,
  });
  if (isDescriptor(path) || path === "/dev/stdout") {
    throw new CommandFailure(`cannot create ${path}: expected a new file, not a pipe`);
  }
  await Deno.writeTextFile(path, text, { createNew: true, mode: 0o600 }).catch((error) => {
    throw new CommandFailure(`cannot create ${path}: ${errorText(error, { forPeople: true })}`);
  });
}

async function newPassword(user: string, { passwordFile, clientFile }: UserOptions): Promise<string> {
  if (passwordFile !== undefined) return await readPassword(passwordFile);
  if (clientFile !== undefined) return randomText();
  const password = await askPassword(`New password of ${user}`, "--password-file");
  if (password !== await askPassword("Again", "--password-file")) throw new CommandFailure("the passwords differ");
  return password;
}

function withUsers(
  context: CommandContext,
  options: UserOptions,
  run: (users: Users, session?: Session) => void | Promise<void>,
): Promise<void> {
  return options.data === undefined
    ? withCluster(context, options, async (client, settings) => run(await servedUsers(client), { client, settings }))
    : withVolumeState(context, options.data, async (state) => run(await storedUsers(state)));
}
