/**
 * The Secret of a KafkaUser, which has its name. For SCRAM it holds `password` and `sasl.jaas.config`; for `tls`,
 * `ca.crt`, `user.crt`, `user.key`, `user.p12` and `user.password`. A Secret of somebody else is never changed.
 */

import { randomText } from "../../../sasl/scram.ts";
import { type KeyPair, toPkcs12 } from "../../../tls/issuing.ts";
import type { KubeObject } from "../../api.ts";
import { secrets, type UserSpec } from "../shared/kinds.ts";
import type { OperatorContext } from "../shared/operator_context.ts";
import { belongsTo, dataOf, secretData, Secrets, secretText } from "../shared/secrets.ts";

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
  const present = await store.get(name);
  const isForeign = present !== null && !belongsTo(present, user);
  const { labels, annotations } = template?.secret?.metadata ?? {};
  if (authentication === undefined || authentication.type === "tls-external") {
    if (present !== null && !isForeign) await context.api.delete(secrets, name, { uid: present.metadata.uid });
    return null;
  }
  if (authentication.type === "tls") {
    const pair = await store.keyPair(present, "user", "clients", { commonName: name });
    const isKept = secretText(present, "user.crt") === pair.cert;
    const data = isKept ? dataOf(present) : certificateData(name, pair, pair.authority);
    await store.write(name, present, user, { data, labels, annotations: { ...annotations, ...pair.annotations } });
    return null;
  }
  // A password that Strimzi has made stays valid, so that clients need no change.
  const isStrimzis = isForeign && present.metadata.labels?.["strimzi.io/kind"] === user.kind;
  const source = authentication.password?.valueFrom.secretKeyRef ?? (isStrimzis ? { name, key: "password" } : null);
  const password = source
    ? await store.require(source.name, source.key)
    : secretText(present, "password") || randomText();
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

function certificateData(name: string, pair: KeyPair, authority: string) {
  const password = randomText();
  return secretData({
    "ca.crt": authority,
    "user.crt": pair.cert,
    "user.key": pair.key,
    "user.p12": toPkcs12(pair, name, password),
    "user.password": password,
  });
}
