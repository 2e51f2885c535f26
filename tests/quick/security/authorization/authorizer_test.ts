/** Decisions, and the warnings at the start. */

import assert from "node:assert/strict";
import { BROKER_PRINCIPAL, userPrincipal } from "../../../../lib/base/principal.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { type Acl, aclProblem } from "../../../../lib/security/authorization/acl.ts";
import { Authorizer } from "../../../../lib/security/authorization/authorizer.ts";
import { authorizationWarnings } from "../../../../lib/security/authorization/start_warnings.ts";
import { noAuthorizer } from "../../../support/brokers/no_authorizer.ts";
import { aclOf } from "../../../support/clients/loose_client.ts";

function authorizerOf(acls: Partial<Acl>[] | null, settings = {}): Authorizer {
  const config = BrokerConfig.of({
    "authorizer.class.name": "StandardAuthorizer",
    "super.users": "User:root",
    ...settings,
  });
  const authorizer = new Authorizer(config, noAuthorizer.audit);
  if (acls !== null) authorizer.use(acls.map(aclOf));
  return authorizer;
}

function accessOf(authorizer: Authorizer, user = "alice", clientHost = "10.1.2.3") {
  return authorizer.accessOf({ principal: userPrincipal(user), clientHost }, "test");
}

const lenient = { "allow.everyone.if.no.acl.found": true };

Deno.test("Deny wins over Allow, only Allow implies Describe, and patterns and principals must match", () => {
  const decided = (...acls: Partial<Acl>[]) =>
    (["Read", "Describe"] as const).filter((one) => accessOf(authorizerOf(acls)).allows(one, "topic", "top")).join();
  assert.equal(decided({ name: "top" }), "Read,Describe");
  assert.equal(decided({ name: "*", principal: "User:*", operation: "All" }), "Read,Describe");
  assert.equal(decided({ name: "top" }, { patternType: "prefix", permission: "Deny" }), "Describe");
  assert.equal(
    decided({ name: "top", patternType: "prefix" }, { name: "*", operation: "Describe", permission: "Deny" }),
    "Read",
  );
  assert.equal(decided({}, { name: "*", patternType: "prefix" }, { name: "tops", patternType: "prefix" }), "");
  assert.equal(decided({ name: "top", type: "group" }, { name: "top", principal: "User:Alice" }), "");
});

Deno.test("An ACL's host matches an IP address in any notation, or a CIDR range of the same address family", () => {
  const clients = ["10.1.2.3", "::ffff:10.1.2.3", "10.1.4.0", "::1", "fe80::1%eth0"];
  const matches = {
    "10.1.2.3": [0, 1],
    "10.1.0.0/22": [0, 1],
    "0.0.0.0/0": [0, 1, 2],
    "0:0:0:0:0:0:0:1": [3],
    "FE80::/10": [4],
    "::/0": [3, 4],
    "localhost": [],
    "": [],
  };
  for (const [host, expected] of Object.entries(matches)) {
    const authorizer = authorizerOf([{ host }]);
    const allowed = clients.filter((client) => accessOf(authorizer, "alice", client).allows("Read", "topic", "t"));
    assert.deepEqual(allowed, expected.map((at) => clients[at]), host);
  }
  for (const host of ["10.0.0.0/33", "10.0.0/8", "::/129", "10.0.0.0/", "/8", "", "::ffff:10.0.0.0/104"]) {
    assert.ok(aclProblem(aclOf({ host })), host);
  }
});

Deno.test("allow.everyone.if.no.acl.found opens only resources without any ACL, and only once the ACLs are read", () => {
  const access = accessOf(authorizerOf([{ principal: "User:bob", patternType: "prefix" }], lenient));
  assert.deepEqual(["top", "u"].map((name) => access.allows("Write", "topic", name)), [false, true]);
  assert.equal(accessOf(authorizerOf(null, lenient)).allows("Write", "topic", "u"), false);
});

Deno.test("Deny ACLs do not apply to super users and brokers, but do to a user named like the broker principal", () => {
  const authorizer = authorizerOf([{ principal: "User:*", permission: "Deny" }]);
  const principals = [
    BROKER_PRINCIPAL,
    ...["root", BROKER_PRINCIPAL.name, BROKER_PRINCIPAL.id].map((name) => userPrincipal(name)),
  ];
  const allowed = principals.map((principal) =>
    authorizer.accessOf({ principal, clientHost: "" }, "").allows("Read", "topic", "t")
  );
  assert.deepEqual(allowed, [true, true, false, false]);
});

Deno.test("holdsOnAnyTopic() requires an Allow ACL that no Deny ACL covers entirely", () => {
  const holds = (...acls: Partial<Acl>[]) => accessOf(authorizerOf(acls)).holdsOnAnyTopic("Read");
  assert.deepEqual(
    [holds(), holds({}), holds({}, { permission: "Deny", patternType: "prefix" })],
    [false, true, false],
  );
  assert.ok(holds({ patternType: "prefix" }, { permission: "Deny" }));
});

Deno.test("The authorizer caches a decision until the ACLs change or the cache is full", () => {
  const authorizer = authorizerOf([{}]);
  const { table } = authorizer;
  const operations = table.operations.bind(table);
  let made = 0;
  table.operations = (subject, type, name) => (made += Number(name === "t"), operations(subject, type, name));
  const reads = (name = "t") => accessOf(authorizer).allows("Read", "topic", name);
  assert.deepEqual([reads(), reads(), made], [true, true, 1]);
  for (let count = 0; count < 2000; count++) reads(String(count).padEnd(10_000));
  assert.deepEqual([reads(), made], [true, 2]);
  authorizer.use([]);
  assert.equal(reads(), false);
});

Deno.test("Unsafe or mistyped authorizer and super.users settings cause a warning or an error", () => {
  const warned = (settings: object) => authorizationWarnings(authorizerOf([{}], settings)).join("\n");
  assert.equal(warned({ "super.users": "User:a; User:CN=b,O=Acme\\, Inc." }), "");
  assert.match(warned({ "authorizer.class.name": "", "super.users": "" }), /not enforced/);
  assert.match(warned({ "super.users": "" }), /no super user/);
  assert.match(warned({ "super.users": "User:ANONYMOUS" }), /may do everything/);
  assert.match(warned({ "super.users": "User:a,User:b" }), /semicolons/);
  assert.match(warned(lenient), /everybody may change ACLs/);
  for (const name of ["/C=NL/CN=a", "C = NL, CN = a", "subject=C=NL, CN=a", "CN=a, C=NL"]) {
    assert.match(warned({ "super.users": `User:${name}` }), /as User:CN=a,C=NL$/);
  }
  assert.ok("problems" in BrokerConfig.parse([["authorizer.class.name", "com.example.Authorizer"]]));
  assert.ok("problems" in BrokerConfig.parse([["super.users", "admin"]]));
});
