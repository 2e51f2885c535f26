/** Reads the source's ACLs, quotas and users. */

import { ErrorCode } from "../../../base/errors.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import { describeAclsRequest } from "../../../protocol/messages/acls.ts";
import { describeClientQuotasRequest } from "../../../protocol/messages/describe_client_quotas.ts";
import { describeUserScramCredentialsRequest } from "../../../protocol/messages/describe_user_scram_credentials.ts";
import type { Message } from "../../../protocol/schema.ts";
import type { Acl } from "../../../security/authorization/acl.ts";
import { servedAcls } from "../../operations/acls.ts";
import { describeQuotas } from "../../operations/configs.ts";
import { servedUsers } from "../../operations/users.ts";
import type { Source } from "./source.ts";

export type Quota = Awaited<ReturnType<typeof describeQuotas>>[number];

export interface AccessChoice {
  /** Whether the source stays in use. A sample leaves the ACLs out. */
  readonly isSample: boolean;
  /** Whether the operator accepts that kaas serves the topics of a secured source to anybody. */
  readonly mayServeOpenly: boolean;
  readonly copiesQuotas: boolean;
  /** Whether the import authenticates at the source. */
  readonly hasLogin: boolean;
}

export interface SourceAccess {
  /** Whether the source has an authorizer, or asks for a login. */
  readonly isSecured: boolean;
  /** Null if the source has no authorizer, this user may not read its ACLs, or the topics may be served openly. */
  readonly acls: readonly Acl[] | null;
  readonly quotas: readonly Quota[];
  /** Their passwords cannot be read. */
  readonly scramUsers: readonly string[];
  /** What this user may not read. */
  readonly problems: readonly string[];
}

/** @throws {KafkaError} @throws {CommandFailure} */
export async function readAccess(source: Source, choice: AccessChoice): Promise<SourceAccess> {
  const { client } = source;
  const [acls, quotas, users] = await Promise.all([
    tryToRead(source, describeAclsRequest, () => servedAcls(client).list()),
    choice.copiesQuotas ? tryToRead(source, describeClientQuotasRequest, () => describeQuotas(client)) : [],
    tryToRead(source, describeUserScramCredentialsRequest, () => servedUsers(client)),
  ]);
  const denied = (what: string, right: string, advice: string) =>
    `reading the source's ${what} needs the right ${right} on its cluster; ${advice}`;
  return {
    isSecured: choice.hasLogin || acls !== "absent",
    acls: choice.mayServeOpenly || typeof acls === "string" ? null : acls,
    quotas: typeof quotas === "string" ? [] : quotas,
    scramUsers: typeof users === "string" ? [] : [...users.mechanisms.keys()],
    problems: [
      ...acls === "denied" && !choice.mayServeOpenly && !choice.isSample
        ? [denied("ACLs", "Describe", "with --no-acls, you must protect the topics yourself")]
        : [],
      ...quotas === "denied" ? [denied("quotas", "DescribeConfigs", "--no-quotas does without them")] : [],
    ],
  };
}

/** Resolves to "absent" if the source lacks the feature. */
async function tryToRead<T>(
  source: Source,
  request: Message<unknown, unknown>,
  read: () => Promise<T>,
): Promise<T | "denied" | "absent"> {
  if (!await source.serves(request)) return "absent";
  return await read().catch((error) => {
    const code = error instanceof BrokerRefusal ? error.code : null;
    if (code === ErrorCode.CLUSTER_AUTHORIZATION_FAILED) return "denied";
    if (code === ErrorCode.SECURITY_DISABLED) return "absent";
    throw error;
  });
}
