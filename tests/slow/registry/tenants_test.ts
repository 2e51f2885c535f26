/** What one user of the registry can learn about others, and can do to them. */

import assert from "node:assert/strict";
import { resources } from "../../../lib/registry/routes.ts";
import { startServed } from "../../clients/console/served.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { record, Rest, submitted, uses } from "../../support/schemas/rest.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

type Call = readonly [line: string, input?: unknown];

const ROUTES = Object.entries(resources)
  .flatMap(([path, resource]) => Object.keys(resource).map((method) => `${method} /${path}`));
const ORDER = record("Order", { quantity: "int", price: "int" });
const SWAPPED = record("Order", { price: "int", quantity: "int" });

/** Starts a broker with a super user and these users. Each ACL is the rest of a line of `kaas acls allow USER`. */
async function startWithUsers<User extends string>(acls: Record<User, string[]>) {
  await using stack = new AsyncDisposableStack();
  const file = `${stack.use(temporaryFolder()).path}/password`;
  await Deno.writeTextFile(file, "old-cheddar");
  const settings = {
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "authorizer.class.name": "StandardAuthorizer",
    "super.users": "User:root;User:ANONYMOUS",
  };
  const flags = ["--node-id=0", `--listen=SASL_PLAINTEXT=127.0.0.1:${freePort()}`, "--registry-listen=127.0.0.1:0"];
  const broker = stack.use(await startServed({ settings, flags }));
  const users = {} as Record<User | "root", Rest>;
  for (const [name, lines] of Object.entries<string[]>({ root: [], ...acls })) {
    await broker.admin(`users create ${name} --password-file ${file}`);
    for (const line of lines) await broker.admin(`acls allow ${name} ${line}`);
    users[name as User] = Rest.at(broker.registryUrl, { authorization: `Basic ${btoa(`${name}:old-cheddar`)}` });
  }
  const kept = stack.move();
  return { broker, users, [Symbol.asyncDispose]: () => kept.disposeAsync() };
}

/** Returns the calls of routes with all values for each `*`, which are listed under the segment before it. */
function callsOf(routes: readonly string[], values: Record<string, readonly unknown[]>, bodies: readonly object[]) {
  return routes.flatMap((route): Call[] => {
    const [method, path] = route.split(" ");
    let paths = [""];
    const parts = path.split("/").slice(1);
    for (const [at, part] of parts.entries()) {
      const choices = part === "*" ? values[parts[at - 1]] : [part];
      assert.ok(choices, `no values for ${route}`);
      paths = paths.flatMap((start) => choices.map((one) => `${start}/${one}`));
    }
    const inputs = method === "POST" ? bodies : [method === "PUT" ? { mode: "READWRITE" } : undefined];
    return paths.flatMap((one) => inputs.map((input): Call => [`${method} ${one}`, input]));
  });
}

const isReading = (route: string) => /^GET|^POST (?!\/subjects\/\*\/versions$)/.test(route);

for (const [own, other] of [[".", ".lab"], [".shop", "."]]) {
  Deno.test(`No answer in the context ${own} depends on what a tenant does in the context ${other}`, async () => {
    const prefixOf = (context: string) => context === "." ? "" : `:${context}:`;
    const acls = {
      // Sees all, so no answer is the same only because rights hide a difference.
      owner: ["--topic * --read", `--topic ${prefixOf(own)}orders --prefix --operation All`],
      narrow: [`--topic ${prefixOf(own)}orders --prefix --read`],
      tenant: ["--topic * --read", `--topic ${prefixOf(other)}orders --prefix --operation All`],
    };
    await using busy = await startWithUsers(acls);
    await using calm = await startWithUsers(acls);
    const within = (context: string, [line, input]: Call): Call => [
      context === "." ? line : line.replace(/ \/(?=.)/, ` /contexts/${context}/`),
      input,
    ];
    const guids = new Set<string>();
    /** Makes a call as a user of the first context, on both brokers. */
    const compare = async (user: "owner" | "narrow", call: Call, after: string) => {
      const [got, expected] = await Promise.all([busy, calm].map(async ({ users }) => {
        const answer = await users[user].call(...within(own, call));
        return JSON.parse(JSON.stringify(answer, (key, value) => ["ts", "kafka-cluster"].includes(key) ? 0 : value));
      }));
      assert.deepEqual(got, expected, `${user}: ${call[0]} after ${after}`);
      if (got.json.guid) guids.add(got.json.guid);
    };
    const list = submitted(["Order"], uses("Order", "orders-value"));
    const compareReading = async (after: string) => {
      const subjects = ["orders-value", "orders-copy-value", "orders-list", "orders-alias"];
      const ids = [1, 2, 3];
      const values = { ids, has: [1], guids: [...guids], versions: [1, "latest"], subjects };
      const calls = callsOf(
        // This lists the names of all contexts, as do /subjects and /kaas/scopes for a call that names none.
        ROUTES.filter((route) => isReading(route) && !/ \/(contexts|kaas\/scopes)$/.test(route)),
        { ...values, config: subjects, mode: subjects },
        [submitted(SWAPPED), list],
      );
      const all = `deleted=true&aliases=true&fetchMaxId=true&defaultToGlobal=true&subjectPrefix=:${own}:`;
      for (const [line, input] of calls) {
        const named = line.startsWith("GET /schemas/") ? subjects.slice(0, 2).map((one) => `subject=${one}`) : [];
        for (const query of [`subjectPrefix=:${own}:`, all, ...named]) {
          await compare(query === all ? "owner" : "narrow", [`${line}?${query}`, input], after);
          if (named.includes(query)) await compare("owner", [`${line}?${query}`, input], after);
        }
      }
    };
    await compare("owner", ["POST /subjects/orders-value/versions", submitted(ORDER)], "nothing");
    const foreign = `:${own}:orders-value`;
    const deeds: Call[][] = [
      [
        ["POST /subjects/orders-copy-value/versions", submitted(SWAPPED)],
        ["POST /subjects/orders-value/versions", submitted(SWAPPED)],
        // The same texts as the owner's, one of which means another schema.
        ["POST /subjects/orders-list/versions", list],
        ["POST /subjects/orders-value/versions", submitted(ORDER)],
      ],
      [
        ["POST /subjects/orders-user/versions", submitted(["null", "Order"], uses("Order", foreign))],
        ["PUT /config/orders-alias", { alias: foreign }],
        ["PUT /config/orders-alias", { alias: "orders-value" }],
        ["PUT /config/orders-value", { compatibility: "NONE", defaultMetadata: { properties: { a: "b" } } }],
        ["PUT /config", { compatibility: "NONE" }],
        ["PUT /mode/orders-copy-value?force=true", { mode: "IMPORT" }],
        ["POST /subjects/orders-copy-value/versions", submitted('"int"', { id: 3 })],
        ["PUT /mode", { mode: "READONLY" }],
        ["PUT /kaas/highest-id/99", {}],
        ["DELETE /subjects/orders-copy-value"],
      ],
      [["DELETE /subjects/orders-copy-value?permanent=true"], ["PUT /mode/orders-value", { mode: "READONLY" }]],
    ];
    for (const some of deeds) {
      for (const deed of some) {
        const { json } = await busy.users.tenant.call(...within(other, deed));
        if (json.guid) guids.add(json.guid);
      }
      await compareReading(some.map(([line]) => line).join(", "));
    }
    const changes: Call[] = [
      ["POST /subjects/orders-list/versions", list],
      ["POST /subjects/orders-copy-value/versions", submitted(SWAPPED)],
      ...callsOf(
        ROUTES.filter((route) => !isReading(route)),
        {
          subjects: ["orders-list", "orders-value"],
          versions: [1],
          config: ["orders-value"],
          mode: ["orders-value"],
          "highest-id": [9],
        },
        [submitted('"long"')],
      ),
      ...["list", "value"].map((name): Call => [`DELETE /subjects/orders-${name}?permanent=true`]),
    ];
    for (const change of changes) await compare("owner", change, "all");
    await compareReading("the owner's changes");
  });
}

Deno.test("Only the imported versions of a context answer for the default one, to those who may see them", async () => {
  await using served = await startWithUsers({
    narrow: ["--topic orders --prefix --read"],
    tenant: ["--topic :.old: --prefix --operation All"],
  });
  const { broker, users: { root, narrow, tenant } } = served;
  await root.register("orders-value", ORDER);
  await root.ok("PUT /mode/:.old:", { mode: "IMPORT" });
  const { guid } = await root.ok("POST /subjects/:.old:orders-copy-value/versions", submitted(SWAPPED, { id: 1 }));
  await root.ok("DELETE /mode/:.old:");
  const later = { ...SWAPPED, doc: "later" };
  await root.register(":.old:orders-copy-value", later);
  await root.register(":.old:orders-later", SWAPPED);
  const byId = "GET /schemas/ids/1/schema?subject=orders-copy-value";
  for (const line of [byId, "GET /subjects/orders-copy-value/versions/latest/schema"]) await root.is(line, SWAPPED);
  await root.is("GET /schemas/ids/1/subjects?subject=orders-copy-value", [":.old:orders-copy-value"]);
  await root.is(`GET /schemas/guids/${guid}/ids`, [{ context: ".old", id: 1 }]);
  await root.refuses(40403, "GET /schemas/ids/2?subject=orders-copy-value");
  await root.refuses(40401, "POST /subjects/orders-copy-value", submitted(later));
  await narrow.is(byId, ORDER);
  await tenant.refuses(40301, "PUT /config/:.old:orders-copy-value", { alias: "orders-later" }, /on the cluster/);
  await tenant.ok("PUT /config/:.old:short", { alias: "orders-later" });
  // The broker has not cached that answer.
  await broker.admin("acls allow narrow --topic :.old: --prefix --read");
  await until(async () => (await narrow.call("GET /subjects/:.old:orders-later/versions")).status === 200, "the ACL");
  await narrow.is(byId, SWAPPED);
});

Deno.test("A reference or alias to another context needs AlterConfigs on the cluster only when it is new", async () => {
  await using served = await startWithUsers({ both: ["--topic * --operation All"] });
  const { root, both } = served.users;
  await root.register("money", record("Money"));
  const bill = ["POST /subjects/:.lab:bill/versions", submitted(["Money"], uses("Money", ":.:money"))] as const;
  await both.refuses(40301, ...bill, /AlterConfigs on the cluster/);
  await both.refuses(40301, "PUT /config/short", { alias: ":.lab:bill" }, /AlterConfigs on the cluster/);
  assert.deepEqual(await root.ok(...bill), await both.ok(...bill));
  await root.ok("PUT /config/:.lab:short", { alias: ":.:money" });
  await both.is("GET /subjects/money/versions/1/referencedby", []);
  assert.equal((await both.ok("GET /schemas?aliases=true"))[0].aliases, undefined);
  await both.refuses(42206, "DELETE /subjects/money", undefined, /:\.lab:bill\/1/);
});

Deno.test("No refusal of the registry names a subject that the caller may not describe", async () => {
  await using served = await startWithUsers({ nobody: [], tenant: ["--topic mine --prefix --operation All"] });
  const { root, nobody, tenant } = served.users;
  await root.register("mine-base", record("Base"));
  await root.ok("PUT /kaas/highest-id/7776", {});
  const hidden = record("Hidden", { base: "Base" });
  await root.register("secret", hidden, uses("Base", "mine-base"));
  await root.register("mine-user", ["Hidden"], uses("Hidden", "secret"));
  await root.ok("PUT /config/mine-alias", { alias: "secret" });
  await root.ok("PUT /config/mine-odd", { alias: ":.secret:" });
  const subjects = ["mine-base", "mine-user", "mine-alias", "mine-odd", "mine-new"];
  const calls = callsOf(
    // This one is only for brokers.
    ROUTES.filter((route) => route !== "GET /kaas/revision"),
    {
      subjects,
      config: ["other"],
      mode: subjects,
      versions: [1],
      ids: [7778],
      guids: [0],
      has: [1],
      "highest-id": [1],
    },
    [submitted('"int"'), submitted('"int"', uses("User", "mine-user")), submitted('"int"', { id: 1 }), {
      metadata: {},
    }],
  );
  const leaks = [];
  for (const user of [nobody, tenant]) {
    for (const [line, input] of calls) {
      const { status, json } = await user.call(`${line}?format=resolved`, input);
      if (status !== 200 && /secret|hidden|7777/i.test(json.message)) leaks.push(`${line}: ${json.message}`);
    }
  }
  assert.deepEqual(leaks, []);
  await nobody.refuses(40301, "DELETE /subjects/mine-alias", undefined, /Delete on the topic mine-alias$/);
  await root.refuses(42205, "DELETE /subjects/mine-alias", undefined, /alias of secret/);
});
