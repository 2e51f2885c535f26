/** AlterUserScramCredentials (KIP-554). As in Kafka, a request may name a user only once. Changes are durable when answered. */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from "../../../protocol/messages/alter_user_scram_credentials.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CredentialChange } from "../../../security/authentication/user_store.ts";
import { credentialOf, MAX_ITERATIONS, MIN_ITERATIONS, scramMechanismOf } from "../../../security/sasl/scram.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { repeatedKeys } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof alterUserScramCredentialsRequest>;
type Response = InputOf<typeof alterUserScramCredentialsResponse>;
type Item = Request["deletions" | "upsertions"][number];

export function alterUserScramCredentialsHandler(
  broker: Pick<Broker, "authentication">,
): CheckingHandler<Request, Response> {
  return {
    request: alterUserScramCredentialsRequest,
    response: alterUserScramCredentialsResponse,
    denied: (request, errorCode) => responseTo(request, () => refuse(errorCode, "Cluster authorization failed.")),
    async handle(request, _context, access) {
      const { users } = broker.authentication;
      const items: Item[] = [...request.deletions, ...request.upsertions];
      const repeated = repeatedKeys(items, ({ name }) => name);
      const refusals = new Map<string, Refusal>();
      let changes: CredentialChange[] = [];
      // An error in a user's first item takes precedence over DUPLICATE_RESOURCE.
      const firstItems = Array.from(Map.groupBy(items, ({ name }) => name).values(), ([first]) => first);
      await new YieldingItems().map(firstItems, (item) => {
        const change = changeOf(item);
        if (isRefusal(change)) refusals.set(item.name, change);
        else changes.push(change);
      });
      const failure = changes.length === 0 ? null : await users.alter(() => {
        for (const { name, mechanism, credential } of changes) {
          if (credential === null && users.credential(name, mechanism) === null) {
            refusals.set(name, refuse(ErrorCode.RESOURCE_NOT_FOUND, `the user has no ${mechanism} credential`));
          } else if (repeated.has(name)) {
            refusals.set(name, refuse(ErrorCode.DUPLICATE_RESOURCE, "the user is named more than once"));
          }
        }
        return changes = changes.filter(({ name }) => !refusals.has(name));
      });
      for (const { name, mechanism, credential } of failure === null ? changes : []) {
        access.changed(credential === null ? "credential deleted" : "credential set", { user: name, mechanism });
      }
      return responseTo(request, (user) => refusals.get(user) ?? failure);
    },
  };
}

function changeOf(item: Item): CredentialChange | Refusal {
  const { name } = item;
  const mechanism = scramMechanismOf(item.mechanism);
  if (name === "") return refuse(ErrorCode.UNACCEPTABLE_CREDENTIAL, "the user name is empty");
  if (mechanism === undefined) return refuse(ErrorCode.UNSUPPORTED_SASL_MECHANISM, "unknown SCRAM mechanism");
  if (!("salt" in item)) return { name, mechanism, credential: null };
  if (item.iterations < MIN_ITERATIONS || item.iterations > MAX_ITERATIONS) {
    return refuse(ErrorCode.UNACCEPTABLE_CREDENTIAL, `iterations must be from ${MIN_ITERATIONS} to ${MAX_ITERATIONS}`);
  }
  if (item.saltedPassword.length === 0) return refuse(ErrorCode.UNACCEPTABLE_CREDENTIAL, "the password is empty");
  return { name, mechanism, credential: credentialOf(mechanism, item) };
}

function responseTo({ deletions, upsertions }: Request, refusalOf: (user: string) => Refusal | null): Response {
  const results = Array.from(new Set([...deletions, ...upsertions].map(({ name }) => name)), (user) => {
    const refusal = refusalOf(user);
    return { user, errorCode: refusal?.errorCode ?? ErrorCode.NONE, errorMessage: refusal?.message ?? null };
  });
  return { throttleTimeMs: 0, results };
}
