/** DescribeUserScramCredentials (KIP-554): the mechanisms of the users that are named, or of all stored users. */

import { ErrorCode } from "../../../base/errors.ts";
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from "../../../protocol/messages/describe_user_scram_credentials.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { scramMechanismNames, scramMechanisms } from "../../../security/sasl/scram.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { repeatedKeys } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof describeUserScramCredentialsRequest>;
type Response = InputOf<typeof describeUserScramCredentialsResponse>;

export function describeUserScramCredentialsHandler(
  broker: Pick<Broker, "authentication">,
): CheckingHandler<Request, Response> {
  return {
    request: describeUserScramCredentialsRequest,
    response: describeUserScramCredentialsResponse,
    largeReplies: true,
    isRepeatable: true,
    denied({ users }, errorCode) {
      const results = (users ?? []).map(({ name }) => ({
        user: name,
        errorCode,
        errorMessage: null,
        credentialInfos: [],
      }));
      return { throttleTimeMs: 0, errorCode, errorMessage: null, results };
    },
    handle({ users }) {
      const { users: store, accounts } = broker.authentication;
      const names = new Set(users?.length ? users.map(({ name }) => name) : store.names());
      const repeated = repeatedKeys(users ?? [], ({ name }) => name);
      const results = Array.from(names, (user) => {
        const refused = (errorCode: ErrorCode, errorMessage: string) => ({
          user,
          errorCode,
          errorMessage,
          credentialInfos: [],
        });
        if (repeated.has(user)) return refused(ErrorCode.DUPLICATE_RESOURCE, "the user is named more than once");
        const credentialInfos = scramMechanismNames.flatMap((name) => {
          const credential = accounts.credential(user, name);
          return credential ? [{ mechanism: scramMechanisms[name].code, iterations: credential.iterations }] : [];
        });
        if (credentialInfos.length === 0) {
          return refused(ErrorCode.RESOURCE_NOT_FOUND, "the user has no SCRAM credentials");
        }
        return { user, errorCode: ErrorCode.NONE, errorMessage: null, credentialInfos };
      });
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, errorMessage: null, results };
    },
  };
}
