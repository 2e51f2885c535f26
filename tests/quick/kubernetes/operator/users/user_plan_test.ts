/** What follows from the spec of a KafkaUser. */

import assert from "node:assert/strict";
import { enforcedCondition, planUser } from "../../../../../lib/kubernetes/operator/users/user_plan.ts";
import { aclText } from "../../../../../lib/security/authorization/acl.ts";
import type { Loose } from "../../../../support/clients/loose_client.ts";

function plan(spec: unknown, name = "alice"): Loose {
  return planUser({ apiVersion: "kaas.dev/v1alpha1", kind: "KafkaUser", metadata: { name }, spec });
}

Deno.test("A KafkaUser counts as enforced only if every broker enables its authentication type and ACLs", () => {
  const { spec } = plan({ authentication: { type: "tls-external" }, authorization: { type: "simple", acls: [] } });
  const clusters = [[["tls", "acls"]], [["tls", "acls"], ["tls"]], [["plain", "acls"]], []];
  assert.deepEqual(clusters.map((brokers) => enforcedCondition(spec, brokers).status), [
    "True",
    "False",
    "False",
    "Unknown",
  ]);
});

Deno.test("A KafkaUser's ACL rules and quotas are translated to Kafka ACLs and client quotas", () => {
  const acls = [
    {
      type: "deny",
      host: "10.0.0.0/8",
      resource: { type: "group", name: "g", patternType: "prefix" },
      operation: "Read",
    },
    { resource: { type: "cluster" }, operations: ["Alter"] },
  ];
  const quotas = { producerByteRate: 1, consumerByteRate: 2, requestPercentage: 3, controllerMutationRate: 0.5 };
  const { wanted } = plan({ authorization: { type: "simple", acls }, quotas });
  assert.deepEqual(wanted.acls.map(aclText), [
    "Deny User:alice Read on group prefix g from 10.0.0.0/8",
    "Allow User:alice Alter on cluster kafka-cluster",
  ]);
  assert.deepEqual(Object.fromEntries(wanted.quotas), {
    producer_byte_rate: 1,
    consumer_byte_rate: 2,
    request_percentage: 3,
    controller_mutation_rate: 0.5,
  });
});

Deno.test("A KafkaUser's principal is its name, or CN=name with TLS authentication", () => {
  const names = ["tls", "tls-external", "scram-sha-512", undefined].map((type) =>
    plan({ authentication: type && { type } }, "anonymous").wanted.username
  );
  assert.deepEqual(names, ["CN=anonymous", "CN=anonymous", "anonymous", "ANONYMOUS"]);
});

Deno.test("The error for an invalid KafkaUser names the field or the fault", () => {
  assert.match(plan({ authentication: { type: 7 } }).message, /spec\.authentication\.type/);
  assert.match(plan({ quotas: { producerByteRate: 0 } }).message, /spec\.quotas\.producerByteRate/);
  const acls = [{ host: "10.0.0.0/40", resource: { type: "cluster" }, operation: "All" }];
  assert.match(plan({ authorization: { type: "simple", acls } }).message, /CIDR/);
});
