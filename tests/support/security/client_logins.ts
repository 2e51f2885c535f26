/** Tells real clients how to authenticate. */

/** The fields of the command `logIn`, which applies to all later commands. Files are PEM. */
export interface ClientLogin {
  readonly bootstrap: string;
  /** Turns TLS on. */
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly mechanism?: string;
  readonly user?: string;
  /** For OAUTHBEARER, the token. */
  readonly password?: string;
}

export function protocolOf({ ca, mechanism }: ClientLogin): string {
  return `${mechanism ? "SASL_" : ""}${ca ? "SSL" : "PLAINTEXT"}`;
}

const modules: Record<string, string> = { PLAIN: "plain.Plain", OAUTHBEARER: "oauthbearer.OAuthBearer" };

/** Returns the settings of a Java client, except its key store. */
export function javaSettings(login: ClientLogin, jaas = ""): Record<string, string> {
  const { bootstrap, ca, mechanism, user, password } = login;
  const module = `org.apache.kafka.common.security.${modules[mechanism!] ?? "scram.Scram"}LoginModule`;
  return {
    "bootstrap.servers": bootstrap,
    "security.protocol": protocolOf(login),
    ...ca && { "ssl.truststore.type": "PEM", "ssl.truststore.location": ca },
    ...mechanism && {
      "sasl.mechanism": mechanism,
      "sasl.jaas.config": `${module} required username="${user}" password="${password}" ${jaas};`,
    },
    ...mechanism === "OAUTHBEARER" && { "sasl.login.callback.handler.class": "kaas.tests.GivenToken" },
  };
}

export function propertiesOf(settings: Record<string, string>): string {
  return Object.entries(settings).map(([name, value]) => `${name}=${value}\n`).join("");
}
