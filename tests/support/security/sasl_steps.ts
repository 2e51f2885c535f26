/** SASL step by step, on a raw client. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { brokerHeartbeatRequest, brokerHeartbeatResponse } from "../../../lib/protocol/messages/broker_heartbeat.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { saslAuthenticateRequest, saslAuthenticateResponse } from "../../../lib/protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest, saslHandshakeResponse } from "../../../lib/protocol/messages/sasl_handshake.ts";
import { logIn, type SaslCredentials } from "../../../lib/security/sasl/client.ts";
import type { RawClient } from "../clients/raw_client.ts";
import { assertNoSecret, PASSWORD } from "./secured_broker.ts";

export function handshake(client: RawClient, mechanism: string, version = 1) {
  return client.call(saslHandshakeRequest, saslHandshakeResponse, version, { mechanism });
}

export async function step(client: RawClient, message: string) {
  const authBytes = new TextEncoder().encode(message);
  const reply = await client.call(saslAuthenticateRequest, saslAuthenticateResponse, 2, { authBytes });
  assertNoSecret(reply.errorMessage ?? "");
  return { ...reply, text: new TextDecoder().decode(reply.authBytes) };
}

/** Returns SCRAM-SHA-512 credentials. */
export function scram(user = "alice", password = PASSWORD) {
  return { mechanism: "SCRAM-SHA-512", user, password } as const;
}

/** Logs in, and returns the broker's last reply. */
export async function tryLogIn(client: RawClient, credentials: SaslCredentials = scram()) {
  assert.equal((await handshake(client, credentials.mechanism)).errorCode, 0);
  let last!: Awaited<ReturnType<typeof step>>;
  await logIn(credentials, async (message) => (last = await step(client, message)).text).catch((error) => {
    if (!last?.errorCode) throw error;
  });
  return last;
}

/** Returns a connection that has authenticated. */
export async function loggedIn(connecting: Promise<RawClient>, credentials?: SaslCredentials): Promise<RawClient> {
  const client = await connecting;
  assert.equal((await tryLogIn(client, credentials)).errorCode, 0);
  return client;
}

/** Returns whether a Metadata request is answered. */
export function isServed(client: RawClient): Promise<boolean> {
  const request = { topics: [], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };
  return client.call(metadataRequest, metadataResponse, 8, request).then(() => true, () => false);
}

/** Returns whether a new connection is served, after authentication if there are credentials. Closes it. */
export async function getsIn(connecting: Promise<RawClient>, credentials?: SaslCredentials): Promise<boolean> {
  using client = await connecting;
  const errorCode = credentials && (await tryLogIn(client, credentials)).errorCode;
  const served = await isServed(client);
  if (credentials) assert.equal(errorCode, served ? ErrorCode.NONE : ErrorCode.SASL_AUTHENTICATION_FAILED);
  return served;
}

/** Returns whether the broker takes the client for another broker. */
export async function passesAsBroker(client: RawClient): Promise<boolean> {
  const heartbeat = { brokerId: 9, brokerEpoch: 0, currentMetadataOffset: 0, wantFence: false, wantShutDown: false };
  return (await client.call(brokerHeartbeatRequest, brokerHeartbeatResponse, 0, heartbeat)).errorCode === 0;
}
