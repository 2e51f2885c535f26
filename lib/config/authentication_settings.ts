/**
 * Broker settings for TLS and SASL. None that has an effect can be altered at runtime, so that no client can point a
 * broker at a file or URL.
 */

import {
  atLeast,
  boolean,
  type Check,
  int,
  list,
  long,
  matching,
  named,
  oneOf,
  optionalString,
  password,
  someOf,
  string,
} from "./setting.ts";

const accepted = { effect: "accepted" } as const;
const perBroker = { effect: "accepted", update: "per-broker" } as const;
const byContent = "No effect: PEM, PKCS#12 and JKS are recognized by their content.";
const bySecret = "No effect: brokers authenticate to each other with a secret on the volume.";
const anyRenewal = "No effect: a renewed certificate may have other names.";

/** The SASL mechanisms for clients. */
export const saslMechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"];

const mechanisms: Check = {
  ...someOf(...saslMechanisms),
  wanted: `some of ${saslMechanisms.join(", ")}; kaas does not have Kerberos (GSSAPI)`,
};

/** The settings that can also be given for one listener. */
export const listenerSettings = named({
  "connections.max.reauth.ms": long(
    0,
    null,
    "Time after which a SASL client must authenticate again (KIP-368); with 0, only the expiry of a token ends a " +
      "session.",
  ),
  "sasl.enabled.mechanisms": list(
    ["SCRAM-SHA-256", "SCRAM-SHA-512"],
    mechanisms,
    "Mechanisms of SASL listeners. Kafka's default is GSSAPI.",
  ),
  "sasl.jaas.config": password('Additional users for PLAIN, as user_NAME="PASSWORD" options. The rest is ignored.'),
  "sasl.oauthbearer.allow.unverified.audience": boolean(
    false,
    "Whether sasl.oauthbearer.expected.audience may be unset, so that tokens with any audience are accepted.",
  ),
  "sasl.oauthbearer.allow.unverified.issuer": boolean(
    false,
    "Whether sasl.oauthbearer.expected.issuer may be unset, so that tokens with any issuer are accepted.",
  ),
  "sasl.oauthbearer.clock.skew.seconds": int(
    30,
    atLeast(0),
    "Allowed clock skew when the timestamps of an OAuth token are checked.",
  ),
  "sasl.oauthbearer.expected.audience": list(
    [],
    null,
    "Accepted audiences of OAuth tokens. Required for OAUTHBEARER.",
  ),
  "sasl.oauthbearer.expected.issuer": optionalString(null, "Issuer of OAuth tokens. Required for OAUTHBEARER."),
  "sasl.oauthbearer.expected.scope": list([], null, "An OAuth token must have all these scopes. Not a Kafka setting."),
  "sasl.oauthbearer.jwks.endpoint.refresh.ms": long(
    3600000,
    atLeast(100),
    "Interval between reads of the issuer's keys.",
  ),
  "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": long(
    10000,
    null,
    "Minimum interval between reads of the issuer's keys after a failure, or for tokens with an unknown key. " +
      "Values below 100 count as 100.",
  ),
  "sasl.oauthbearer.jwks.endpoint.url": optionalString(
    matching(/^(https?|file):\//, "an https:, http: or file: URL"),
    "Location of the issuer's public keys. Required for OAUTHBEARER.",
  ),
  "sasl.oauthbearer.scope.claim.name": string("scope", null, "Claim that holds an OAuth token's scopes."),
  "sasl.oauthbearer.sub.claim.name": string("sub", null, "Claim that holds an OAuth token's user name."),
  "sasl.server.callback.handler.class": {
    ...optionalString(
      matching(
        /^org\.apache\.kafka\.[\w.]+\.OAuthBearerValidatorCallbackHandler$/,
        "Kafka's OAuthBearerValidatorCallbackHandler",
      ),
      "No effect: OAuth tokens are always validated. kaas loads no Java classes.",
      accepted,
    ),
    type: "class" as const,
  },
  "sasl.server.max.receive.size": int(
    524288,
    atLeast(1),
    "Maximum size of a request before the client has authenticated.",
  ),
  "ssl.cipher.suites": list(
    [],
    null,
    "Allowed cipher suites. If not empty, only the TLS versions of these suites are offered, and a client that " +
      "prefers another suite is refused.",
  ),
  "ssl.client.auth": string(
    "none",
    oneOf("none", "requested", "required"),
    "Whether clients present certificates. As in Kafka, a SASL_SSL listener uses only a value with its " +
      "listener.name prefix.",
  ),
  "ssl.crl.location": optionalString(
    null,
    "File of certificate revocation lists, PEM or DER. Reloaded when it changes. Not a Kafka setting.",
  ),
  "ssl.enabled.protocols": list(
    ["TLSv1.2", "TLSv1.3"],
    someOf("TLSv1.2", "TLSv1.3", "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"),
    "Allowed versions of TLS. As in current Java, those before 1.2 are never used.",
  ),
  "ssl.key.password": password("Password of an encrypted PEM key, or of the key in a JKS file."),
  "ssl.keystore.certificate.chain": password("The broker's certificate chain as PEM text, instead of a file."),
  "ssl.keystore.key": password("The broker's private key as PEM text, instead of a file."),
  "ssl.keystore.key.location": optionalString(
    null,
    "PEM file of the private key, if ssl.keystore.location holds only certificates. Not a Kafka setting.",
  ),
  "ssl.keystore.location": optionalString(
    null,
    "File of the broker's certificate chain and private key, PEM, PKCS#12 or JKS. Reloaded when it changes.",
  ),
  "ssl.keystore.password": password("Password of a PKCS#12 or JKS key store."),
  "ssl.keystore.type": string("JKS", null, byContent, accepted),
  "ssl.principal.mapping.rules": string(
    "DEFAULT",
    null,
    "Rules that turn a certificate's subject into a user name. A certificate that matches none is refused.",
  ),
  "ssl.truststore.certificates": password("The trusted CAs for client certificates as PEM text, instead of a file."),
  "ssl.truststore.location": optionalString(
    null,
    "File of the trusted CAs for client certificates, PEM, PKCS#12 or JKS. Reloaded when it changes.",
  ),
  "ssl.truststore.password": password("Password of a PKCS#12 or JKS trust store."),
  "ssl.truststore.type": string("JKS", null, byContent, accepted),
});

export type ListenerSettingName = keyof typeof listenerSettings;

/** All settings for TLS and SASL, by name. */
export const authenticationSettings = {
  ...listenerSettings,
  ...named({
    "connection.authentication.timeout.ms": int(
      30000,
      atLeast(1),
      "Timeout for a client's TLS handshake and authentication. Not a Kafka setting.",
    ),
    "connection.failed.authentication.delay.ms": int(
      100,
      atLeast(0),
      "Delay of the response to a failed authentication.",
    ),
    "delegation.token.expiry.check.interval.ms": long(
      3600000,
      atLeast(1),
      "How long an expired token is still described.",
    ),
    "delegation.token.expiry.time.ms": long(
      86400000,
      atLeast(1),
      "Time within which a delegation token must be renewed.",
    ),
    "delegation.token.max.lifetime.ms": long(604800000, atLeast(1), "Maximum lifetime of a delegation token."),
    "delegation.token.secret.key": password("Enables delegation tokens. It must be the same on all brokers."),
    "inter.broker.listener.name": optionalString(
      null,
      "Listener at which other brokers reach this one. If unset, the first one.",
    ),
    "max.failed.authentication.rate": int(
      1,
      atLeast(1),
      "Failed password authentications per second that each worker allows from one address, over all ports. " +
        "Bursts of ten times as many are allowed. Not a Kafka setting.",
    ),
    "max.unauthenticated.connections": int(
      8192,
      atLeast(1),
      "Maximum number of unauthenticated connections per listener. Beyond it, the broker closes the " +
        "longest-waiting connection of the address that has the most. Not a Kafka setting.",
    ),
    "sasl.mechanism.controller.protocol": string("GSSAPI", null, bySecret, accepted),
    "sasl.mechanism.inter.broker.protocol": string("GSSAPI", null, bySecret, perBroker),
    "sasl.users": password(
      'Additional users for SCRAM and PLAIN, as user_NAME="PASSWORD" options. A stored user of that name takes ' +
        "precedence. Not a Kafka setting.",
    ),
    "security.inter.broker.protocol": string(
      "PLAINTEXT",
      oneOf("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"),
      "Unless it is PLAINTEXT, the default of inter.broker.listener.name.",
    ),
    "ssl.allow.dn.changes": boolean(false, anyRenewal, accepted),
    "ssl.allow.san.changes": boolean(false, anyRenewal, accepted),
    "ssl.endpoint.identification.algorithm": string("https", null, bySecret, perBroker),
    "ssl.protocol": string("TLSv1.3", null, "No effect: ssl.enabled.protocols lists the versions.", perBroker),
  }),
};
