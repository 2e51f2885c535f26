/**
 * The Secret of a KafkaUser, which has its name. For SCRAM it holds `password` and `sasl.jaas.config`; for `tls`,
 * `ca.crt`, `user.crt`, `user.key`, `user.p12` and `user.password`. A Secret of somebody else is never changed.
 */

import { randomText } from "../../../security/sasl/scram.ts";
import { type KeyPair, toPkcs12 } from "../../../security/tls/issuing.ts";
import { KubeError, type KubeObject } from "../../api.ts";
import { secrets, type UserSpec } from "../shared/kinds.ts";
import type { OperatorContext } from "../shared/operator_context.ts";
import { belongsTo, dataOf, secretData, SecretError, Secrets, secretText } from "../shared/secrets.ts";

/** Lists the users that may take a password from a Secret. Otherwise a KafkaUser could have any Secret copied. */
const PASSWORD_FOR = "kaas.dev/password-for";
/**
 * The names of the Secrets with the CAs and the brokers' certificates. A user's Secret must not take such a name first:
 * it would then decide whom clients or brokers trust.
 */
const CLUSTER_SECRET = /-((cluster|clients)-ca(-cert)?|broker-certificates)$/;

/**
 * Makes the Secret match the spec. Returns the user's password, or null if it has none.
 * @throws {SecretError}
 * @throws {KubeError}
 */
export async function reconcileSecret(
  context: OperatorContext,
  user: KubeObject,
  { authentication, template }: UserSpec,
): Promise<string | null> {
  const { name } = user.metadata;
  const store = new Secrets(context);
  const needsNone = authentication === undefined || authentication.type === "tls-external";
  const present = await store.get(name).catch((error) => {
    if (!(error instanceof KubeError) || error.status !== 403) throw error;
    if (needsNone) return null;
    throw new SecretError(`the controller may not read the Secret ${name}; add it to the chart's userSecrets`);
  });
  const isForeign = present !== null && !belongsTo(present, user);
  const { labels, annotations } = template?.secret?.metadata ?? {};
  if (needsNone) {
    if (present !== null && !isForeign) await context.api.delete(secrets, name, { uid: present.metadata.uid });
    return null;
  }
  if (CLUSTER_SECRET.test(name)) throw new SecretError(`the name ${name} is reserved for a Secret of a cluster`);
  if (authentication.type === "tls") {
    const pair = await store.keyPair(present, "user", "clients", { commonName: name });
    const isKept = secretText(present, "user.crt") === pair.cert;
    const data = isKept ? dataOf(present) : certificateData(name, pair, pair.ca);
    await store.write(name, present, user, { data, labels, annotations: { ...annotations, ...pair.annotations } });
    return null;
  }
  // A password that Strimzi has made stays valid, so that clients need no change.
  const isStrimzis = isForeign && present.metadata.labels?.["strimzi.io/kind"] === user.kind;
  const source = authentication.password?.valueFrom.secretKeyRef ?? (isStrimzis ? { name, key: "password" } : null);
  const isOwn = source?.name === name && (!isForeign || isStrimzis);
  const password = source === null
    ? secretText(present, "password") || randomText()
    : await (isOwn ? store.require(name, source.key) : offeredPassword(store, source, name));
  if (source?.name === name || isStrimzis) return password;
  const login = `username=${JSON.stringify(name)} password=${JSON.stringify(password)}`;
  const jaas = `org.apache.kafka.common.security.scram.ScramLoginModule required ${login};`;
  await store.write(name, present, user, {
    data: secretData({ password, "sasl.jaas.config": jaas }),
    labels,
    annotations,
  });
  return password;
}

/** The error is the same whether or not the Secret exists. @throws {SecretError} */
async function offeredPassword(store: Secrets, { name, key }: { name: string; key: string }, user: string) {
  const secret = await store.get(name);
  const users = secret?.metadata.annotations?.[PASSWORD_FOR]?.split(",").map((one) => one.trim()) ?? [];
  const password = users.includes(user) || users.includes("*") ? secretText(secret, key) : "";
  if (password !== "") return password;
  throw new SecretError(
    `there is no Secret ${name} with a value for ${key} and the annotation ${PASSWORD_FOR}=${user}`,
  );
}

function certificateData(name: string, pair: KeyPair, ca: string) {
  const password = randomText();
  return secretData({
    "ca.crt": ca,
    "user.crt": pair.cert,
    "user.key": pair.key,
    "user.p12": toPkcs12(pair, name, password),
    "user.password": password,
  });
}
