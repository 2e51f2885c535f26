/** The client side of SASL mechanisms. */

import { errorName } from "../../base/errors.ts";
import type { SendRequest } from "../../network/client/connection.ts";
import { saslAuthenticateRequest, saslAuthenticateResponse } from "../../protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest, saslHandshakeResponse } from "../../protocol/messages/sasl_handshake.ts";
import {
  credentialOf,
  fromBase64,
  hmac,
  MAX_ITERATIONS,
  MIN_ITERATIONS,
  randomText,
  type SaltedPassword,
  saltPassword,
  type ScramMechanism,
  xor,
} from "./scram.ts";

/** What a client authenticates with. For a delegation token, the user is its id and the password its HMAC in base64. */
export type SaslCredentials =
  | {
    readonly mechanism: "PLAIN" | ScramMechanism;
    readonly user: string;
    readonly password: string;
    readonly isDelegationToken?: boolean;
  }
  | { readonly mechanism: "OAUTHBEARER"; readonly token: string }
  | { readonly mechanism: string; readonly scram: ScramMechanism; readonly user: string; readonly key: SaltedPassword };

/** Sends a message and resolves to the server's. Rejects if the server refuses it. */
export type SendSasl = (message: string) => Promise<string>;

/** Logs in on a connection. Resolves to the session's lifetime in ms, or 0 for no limit (KIP-368). @throws {Error} */
export async function authenticate(exchange: SendRequest, credentials: SaslCredentials): Promise<number> {
  const { errorCode, mechanisms } = await exchange(saslHandshakeRequest, saslHandshakeResponse, credentials);
  if (errorCode !== 0) throw new Error(`the listener offers ${mechanisms.join(", ") || "no SASL"}`);
  let lifetimeMs = 0;
  await logIn(credentials, async (message) => {
    const authBytes = new TextEncoder().encode(message);
    const reply = await exchange(saslAuthenticateRequest, saslAuthenticateResponse, { authBytes });
    if (reply.errorCode !== 0) throw new Error(reply.errorMessage ?? errorName(reply.errorCode));
    lifetimeMs = Number(reply.sessionLifetimeMs);
    return new TextDecoder().decode(reply.authBytes);
  });
  return lifetimeMs;
}

/** Runs the exchange that follows SaslHandshake. @throws {Error} */
export async function logIn(credentials: SaslCredentials, send: SendSasl): Promise<void> {
  if ("key" in credentials) return await scramLogIn(credentials.scram, credentials.user, send, () => credentials.key);
  if (credentials.mechanism === "OAUTHBEARER") {
    const challenge = await send(`n,,\x01auth=Bearer ${credentials.token}\x01\x01`);
    if (challenge !== "") throw new Error("the token was refused");
    return;
  }
  const { mechanism, user, password, isDelegationToken } = credentials;
  if (mechanism === "PLAIN") return void await send(`\0${user}\0${password}`);
  await scramLogIn(
    mechanism,
    user,
    send,
    (salt, iterations) => saltPassword(mechanism, password, salt, iterations),
    isDelegationToken,
  );
}

/** Runs SCRAM. @throws {Error} also if the server does not prove that it has the credential */
async function scramLogIn(
  mechanism: ScramMechanism,
  user: string,
  send: SendSasl,
  hash: (salt: Uint8Array, iterations: number) => SaltedPassword | Promise<SaltedPassword>,
  isDelegationToken = false,
): Promise<void> {
  const ownNonce = randomText();
  const name = user.replaceAll("=", "=3D").replaceAll(",", "=2C");
  const bare = `n=${name},r=${ownNonce}${isDelegationToken ? ",tokenauth=true" : ""}`;
  const serverFirst = await send(`n,,${bare}`);
  const [, nonce, salt, iterations] = /^r=([^,]+),s=([^,]*),i=(\d+)/.exec(serverFirst) ?? [];
  if (!nonce?.startsWith(ownNonce) || Number(iterations) < MIN_ITERATIONS || Number(iterations) > MAX_ITERATIONS) {
    throw new Error("the server's SCRAM challenge is invalid");
  }
  const salted = await hash(fromBase64(salt), Number(iterations));
  const { storedKey, serverKey } = credentialOf(mechanism, salted);
  const withoutProof = `c=${btoa("n,,")},r=${nonce}`;
  const sign = (key: string) => hmac(mechanism, fromBase64(key), `${bare},${serverFirst},${withoutProof}`);
  const proof = xor(hmac(mechanism, salted.saltedPassword, "Client Key"), sign(storedKey));
  const serverFinal = await send(`${withoutProof},p=${proof.toString("base64")}`);
  if (serverFinal !== `v=${sign(serverKey).toString("base64")}`) {
    throw new Error("the server's SCRAM signature is wrong");
  }
}
