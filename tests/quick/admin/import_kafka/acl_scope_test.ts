/** The ACLs that an import adds, judged by the authorizer's own decisions. */

import assert from "node:assert/strict";
import { literals, scopedAcls } from "../../../../lib/admin/import_kafka/from_cluster/acl_scope.ts";
import type { Acl } from "../../../../lib/security/authorization/acl.ts";
import { AclTable } from "../../../../lib/security/authorization/acl_table.ts";
import { aclOf } from "../../../support/clients/loose_client.ts";

const NAMES = ["a", "ab", "abc", "ac", "b"];
const PATTERNS = [
  ...literals("topic", ["*", ...NAMES]),
  ...NAMES.map((name) => ({ name, patternType: "prefix" } as const)),
];

function allowed(acls: readonly Acl[], name: string, allowsWithoutAcl = false): number {
  const subject = { principal: "User:alice", host: "::1" };
  return new AclTable(acls, { superUsers: [], allowsWithoutAcl }).operations(subject, "topic", name);
}

Deno.test("scopedAcls() keeps access to imported topics, leaves existing topics alone, and grants no more than the source", () => {
  const pairs = PATTERNS.flatMap((one) =>
    PATTERNS.map((other) => [aclOf(one), aclOf({ ...other, permission: "Deny" })])
  );
  for (const source of pairs) {
    for (const [imported, present] of [["ab", "b"], ["ab", "ac"], ["a", "abc"], ["abc", "a"]]) {
      for (const namesTopics of [false, true]) {
        const resources = { imported: literals("topic", [imported]), present: literals("topic", [present]) };
        const added = scopedAcls(source, { ...resources, namesTopics });
        const label = JSON.stringify({ source, imported, present, namesTopics });
        assert.equal(allowed(added, imported), allowed(source, imported), label);
        assert.equal(allowed(added, present, true), allowed([], present, true), label);
        for (const name of NAMES) assert.equal(allowed(added, name) & ~allowed(source, name), 0, label);
      }
    }
  }
});

Deno.test("scopedAcls() does not take a group that is named * for all groups", () => {
  const source = ["*", "other"].map((name) => aclOf({ type: "group", name }));
  const resources = { imported: literals("group", ["*", "g"]), present: [], namesTopics: true };
  assert.deepEqual(scopedAcls(source, resources), [aclOf({ type: "group", name: "g" })]);
});
