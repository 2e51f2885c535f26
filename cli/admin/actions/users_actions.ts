/** Implements `kaas users`. */

import { resolve } from "node:path";
import { aclLines, type AclSource, servedAcls, storedAcls } from "../../../lib/admin/operations/acls.ts";
import { effectiveAcls } from "../../../lib/admin/operations/changes/acls.ts";
import { carryOut } from "../../../lib/admin/operations/changes/plan.ts";
import { planTopicCreation } from "../../../lib/admin/operations/changes/topics.ts";
import { planPassword, planUserDeletion } from "../../../lib/admin/operations/changes/users.ts";
import { clientProperties, type ClientSettings, librdkafkaProperties } from "../../../lib/admin/operations/security.ts";
import { servedUsers, storedUsers, type Users } from "../../../lib/admin/operations/users.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { stopOnFailure } from "../../../lib/base/lifecycle.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { table } from "../../../lib/base/text_table.ts";
import { topicNameProblem } from "../../../lib/cluster/topics/topic_name.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { type Acl, WILDCARD } from "../../../lib/security/authorization/acl.ts";
import { AclStore } from "../../../lib/security/authorization/acl_store.ts";
import { randomText } from "../../../lib/security/sasl/scram.ts";
import { isDescriptor } from "../../../lib/volume/disk/input_file.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { askPassword, readPassword } from "../login.ts";
import { outcomeOf, printOutcome } from "../perform.ts";
import { withVolumeState } from "../volume_state.ts";

interface UserOptions extends ConnectedOptions {
  readonly data?: string;
  readonly yes?: true;
  readonly passwordFile?: string;
  readonly produce?: string[];
  readonly consume?: string[];
  readonly group?: string[];
  readonly clientFile?: string;
  readonly clientFormat?: "java" | "librdkafka";
}

/** The connection of a command without `--data`. */
interface Session {
  readonly client: ClusterClient;
  readonly settings: ClientSettings;
}

interface NewFile {
  readonly path: string;
  readonly text: string;
  /** What the command says about the file. */
  readonly advice: string;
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
  const { clientFile, clientFormat } = options;
  if (clientFormat !== undefined && clientFile === undefined) {
    throw new UsageError(["--client-format: name the file with --client-file"]);
  }
  const acls = aclsOf(user, options);
  if (options.data !== undefined && (acls.length > 0 || clientFile !== undefined)) {
    throw new UsageError(["--data: --produce, --consume, --group and --client-file need a running broker"]);
  }
  const giveUp: CommandContext["giveUp"] = (...rights) =>
    context.giveUp(...rights.filter((one) => one !== "write" || clientFile === undefined));
  return withUsers({ ...context, giveUp }, options, async (users, source, session) => {
    const plan = await planPassword(users, source, { user, isNew, password: () => password });
    const password: string = await newPassword(user, options);
    const files = await clientFiles(options, session!, user, password);
    const created: string[] = [];
    // The user comes last, so that the command can be repeated after a failure.
    const outcome = await stopOnFailure(
      { stop: async () => void await Promise.all(created.map((path) => Deno.remove(path))) },
      async () => {
        for (const file of files) created.push(await createFile(file));
        if (acls.length > 0) await grant(session!, acls);
        return await carryOut(plan, session?.client ?? null, () => {});
      },
    );
    // After a lost answer, the files stay: they may have the only copy of the password.
    printOutcome(context, options, {
      ...outcome,
      result: { user, clientFile, ...acls.length > 0 && { acls } },
      lines: [
        ...outcome.lines,
        ...acls.length > 0 ? aclLines(acls) : [],
        ...files.map(({ advice }) => advice),
      ],
    });
  });
}

export function remove(context: CommandContext, options: UserOptions, user: string): Promise<void> {
  return withUsers(context, options, async (users, _, session) => {
    const client = session?.client ?? null;
    printOutcome(
      context,
      options,
      await outcomeOf(context, options, client, (one) => planUserDeletion(users, client, one), { user }),
    );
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

/** Creates the ACLs, and those of their topics that are missing. @throws {CommandFailure | BrokerRefusal} */
async function grant({ client }: Session, acls: readonly Acl[]): Promise<void> {
  await servedAcls(client).create(effectiveAcls(acls));
  const topics = [...new Set(acls.filter(({ type }) => type === "topic").map(({ name }) => name))];
  const { failures = [] } = await planTopicCreation(client, { topics, ifNotExists: true }).run(() => {});
  if (failures.length > 0) throw new CommandFailure(failures.join("; "));
}

/** Returns the files with which the user reaches the same listener as this command. @throws {CommandFailure} */
async function clientFiles(options: UserOptions, session: Session, user: string, password: string): Promise<NewFile[]> {
  const { clientFile: path, clientFormat } = options;
  if (path === undefined) return [];
  const { settings } = session;
  const protocol = settings["security.protocol"]!;
  if (!protocol.startsWith("SASL")) {
    throw new CommandFailure(
      "--client-file: connect to a listener that asks for a password, such as with --command-config admin.properties",
    );
  }
  const { trustedCertificates } = await import("../../../lib/security/tls/client_tls.ts");
  const caCerts = (await trustedCertificates(settings)).map(({ pem }) => pem).join("");
  const login = { bootstrap: settings["bootstrap.servers"]!, hasTls: protocol.endsWith("SSL"), user, password };
  if (clientFormat !== "librdkafka") {
    return [{
      path,
      text: clientProperties({ ...login, caCerts }),
      advice: `Authenticate with --command-config ${path}`,
    }];
  }
  const caFile = caCerts === "" ? null : resolve(`${path}.ca.crt`);
  return [
    { path, text: librdkafkaProperties({ ...login, caFile }), advice: `Authenticate with kcat -F ${shellWord(path)}` },
    ...caFile === null
      ? []
      : [{ path: caFile, text: caCerts, advice: `That file needs the CA's certificate in ${caFile}` }],
  ];
}

/** Returns the file's path. @throws {CommandFailure} */
async function createFile({ path, text }: NewFile): Promise<string> {
  if (isDescriptor(path) || path === "/dev/stdout") {
    throw new CommandFailure(`cannot create ${path}: expected a new file, not a pipe`);
  }
  await Deno.writeTextFile(path, text, { createNew: true, mode: 0o600 }).catch((error) => {
    throw new CommandFailure(`cannot create ${path}: ${errorText(error, { forPeople: true })}`);
  });
  return path;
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
  run: (users: Users, acls: AclSource, session?: Session) => void | Promise<void>,
): Promise<void> {
  return options.data === undefined
    ? withCluster(
      context,
      options,
      async (client, settings) => run(await servedUsers(client), servedAcls(client), { client, settings }),
    )
    : withVolumeState(
      context,
      options.data,
      async (state) => run(await storedUsers(state), storedAcls(await AclStore.load(state))),
    );
}
