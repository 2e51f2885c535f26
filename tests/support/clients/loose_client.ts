/** Sends requests by the name of their API, with only the fields that matter to a test. */

import assert from "node:assert/strict";
import type { Broker } from "../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../lib/broker/handlers/table.ts";
import { defaultOf, type FieldSpec, type MemberSpec } from "../../../lib/protocol/schema.ts";
import { type Acl, type AclFilter, CLUSTER } from "../../../lib/security/authorization/acl.ts";
import { aclToWire, filterToWire } from "../../../lib/security/authorization/acl_wire.ts";
import { RawClient } from "./raw_client.ts";

// deno-lint-ignore no-explicit-any
export type Loose = any;

/** The handler of each API by name, used only for its request and response schemas. */
export const servedApis = new Map(
  handlersOf({} as Broker).map((one) => [one.request.name.replace(/Request$/, ""), one]),
);

export class LooseClient {
  /** Maps placeholder strings in requests to topic IDs. */
  ids: Readonly<Record<string, string>> = {};

  constructor(readonly raw: RawClient) {}

  /** Connects, and logs in by SASL/PLAIN if there is a user. See {@link plainUsers}. */
  static async connect(port: number, user?: string, password = "secret"): Promise<LooseClient> {
    const client = new LooseClient(await RawClient.connect(port));
    if (user === undefined) return client;
    await client.call("SaslHandshake", { mechanism: "PLAIN" });
    const authBytes = new TextEncoder().encode(`\0${user}\0${password}`);
    assert.equal((await client.call("SaslAuthenticate", { authBytes })).errorCode, 0, user);
    return client;
  }

  /** Sends a request, by default in the latest version. */
  call(api: string, fields: object, version?: number): Promise<Loose> {
    const { request, response } = servedApis.get(api)!;
    return this.raw.call(request, response, version ?? request.maxVersion, this.#filled(request.members, fields));
  }

  /** Creates ACLs. The defaults are a literal pattern, any host, and Allow. */
  async grant(...acls: SomeAcl[]): Promise<void> {
    const creations = acls.map(aclOf).map(aclToWire).map((acl) => ({ ...acl, resourcePatternType: acl.patternType }));
    for (const { errorCode } of (await this.call("CreateAcls", { creations })).results) assert.equal(errorCode, 0);
  }

  async revoke(filter: AclFilter): Promise<void> {
    assert.equal((await this.call("DeleteAcls", { filters: [filterToWire(filter)] })).filterResults[0].errorCode, 0);
  }

  [Symbol.dispose](): void {
    this.raw.close();
  }

  #filled(members: readonly MemberSpec[], fields: Loose): object {
    const fill = (spec: FieldSpec, value: Loose): unknown => {
      if (value === undefined || value === null) return value === null ? null : defaultOf(spec);
      if (spec.element !== null) return value.map((item: unknown) => fill(spec.element!, item));
      if (spec.members !== null) return this.#filled(spec.members, value);
      return spec.kind === "uuid" ? this.ids[value] ?? value : value;
    };
    return Object.fromEntries(members.map(({ name, spec }) => [name, fill(spec, fields[name])]));
  }
}

type SomeAcl = Partial<Acl>;

/** Completes an ACL. By default, alice may read the topic `t`. */
export function aclOf(acl: SomeAcl): Acl {
  const resource = { type: "topic", name: acl.type === "cluster" ? CLUSTER : "t", patternType: "literal" } as const;
  return { principal: "User:alice", host: "*", ...resource, operation: "Read", permission: "Allow", ...acl };
}

/**
 * Returns the settings for a SASL_PLAINTEXT listener with these users, and ACLs that let other listeners do everything.
 */
export function plainUsers(...users: string[]): Record<string, string> {
  const passwords = users.map((user) => `user_${user}="secret"`).join(" ");
  return {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config":
      `org.apache.kafka.common.security.plain.PlainLoginModule required ${passwords};`,
  };
}
