/** The server side of SASL mechanisms. Each is a generator that yields challenges and receives the client's responses. */

import { Buffer } from "node:buffer";
import {
  digest,
  fromBase64,
  hmac,
  isSameSecret,
  randomText,
  type ScramCredential,
  type ScramMechanism,
  xor,
} from "./scram.ts";

/** An authentication has failed. The message is for the audit trail, not for the client, and never quotes a secret. */
export class LoginFailure extends Error {
  override readonly name = "LoginFailure";

  /** @param user only if the user exists: an unknown name may be a password in the wrong field */
  constructor(reason: string, readonly user: string | null = null) {
    super(reason);
  }
}

/** The broker cannot tell at present whether a credential is valid, so the client should try again. */
export class LoginUnavailable extends LoginFailure {}

/** The server's side of a SASL exchange, which returns only for an authenticated client. @throws {LoginFailure} */
export type SaslExchange<Proof> = AsyncGenerator<string, { readonly proof: Proof; readonly reply: string }, string>;

/** The credential for a name. An unknown name gets a fake credential, and no proof. */
export interface ScramAccount<Proof> {
  readonly credential: ScramCredential;
  readonly proof: Proof | null;
}

/** SCRAM without channel binding (RFC 5802). `find` is told whether the name is a delegation token's (KIP-48). */
export async function* scramExchange<Proof>(
  mechanism: ScramMechanism,
  clientFirst: string,
  find: (name: string, isToken: boolean) => Promise<ScramAccount<Proof>>,
): SaslExchange<Proof> {
  const [, header, authorizationId, bare, escapedName, clientNonce, extensions] = parse(
    /^([ny],(?:a=([^,]*))?,)(n=([^,\0]+),r=([!-+\--~]+)(,.*)?)$/s,
    clientFirst,
  );
  const name = unescapeName(escapedName);
  checkAuthorizationId(unescapeName(authorizationId ?? ""), name);
  const { credential, proof } = await find(name, /,tokenauth=true(,|$)/i.test(extensions ?? ""));
  const nonce = clientNonce + randomText();
  const serverFirst = `r=${nonce},s=${credential.salt},i=${credential.iterations}`;

  const [, withoutProof, binding, repeatedNonce, clientProof] = parse(
    /^(c=([^,]+),r=([^,]+)(?:,.*)?),p=([\w+/]+={0,2})$/s,
    yield serverFirst,
  );
  // librdkafka before 2.6.1 sends its own nonce twice.
  if (repeatedNonce !== nonce && repeatedNonce !== clientNonce + nonce) throw new LoginFailure("wrong nonce");
  if (binding !== Buffer.from(header).toString("base64")) throw new LoginFailure("wrong channel binding");
  const transcript = `${bare},${serverFirst},${withoutProof}`;
  const storedKey = fromBase64(credential.storedKey);
  const clientKey = xor(fromBase64(clientProof), hmac(mechanism, storedKey, transcript));
  const isRight = isSameSecret(digest(mechanism, clientKey), storedKey);
  if (proof === null) throw new LoginFailure("unknown user");
  if (!isRight) throw new LoginFailure("wrong password", name);
  return { proof, reply: `v=${hmac(mechanism, fromBase64(credential.serverKey), transcript).toString("base64")}` };
}

/** Returns the part of a client's first message that each retry repeats. SCRAM's nonce follows the name. */
export function claimOf(mechanism: string, first: string): string {
  return mechanism === "PLAIN" ? first : first.split(",r=", 1)[0];
}

/** Returns the name in a claim, which may be malformed. */
export function userOfClaim(mechanism: string, claim: string): string {
  return claim.split(mechanism === "PLAIN" ? "\0" : ",n=", 2)[1] ?? "";
}

/** Parses the only message of PLAIN (RFC 4616). @throws {LoginFailure} */
export function parsePlain(message: string): { name: string; password: string } {
  const [, authorizationId, name, password] = parse(/^([^\0]*)\0([^\0]+)\0([^\0]+)$/, message);
  checkAuthorizationId(authorizationId, name);
  return { name, password };
}

/** Parses the only message of OAUTHBEARER (RFC 7628). Extensions are ignored. @throws {LoginFailure} */
export function parseBearer(message: string): { authorizationId: string; token: string } {
  const [header, ...pairs] = message.split("\x01");
  const [, authorizationId = ""] = parse(/^[ny],(?:a=([^,]*))?,$/, header);
  const [, token] = parse(/^auth=Bearer +(\S+)$/i, pairs.find((pair) => pair.startsWith("auth=")) ?? "");
  return { authorizationId: unescapeName(authorizationId), token };
}

/** @throws {LoginFailure} if a client asks to act as another user */
export function checkAuthorizationId(authorizationId: string, name: string): void {
  if (authorizationId !== "" && authorizationId !== name) throw new LoginFailure("asked to act as another user");
}

function parse(form: RegExp, message: string): RegExpExecArray {
  const match = form.exec(message);
  if (match === null) throw new LoginFailure("malformed SASL message");
  return match;
}

function unescapeName(name: string): string {
  if (/=(?!2C|3D)/.test(name)) throw new LoginFailure("malformed user name");
  return name.replaceAll("=2C", ",").replaceAll("=3D", "=");
}
