/** The gateway's limit on logins, with a broker that answers when the test says so. */

import assert from "node:assert/strict";
import { Gateway } from "../../../../lib/admin/console/gateway/gateway.ts";
import { memoryBudget } from "../../../../lib/base/memory_budget.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";

Deno.test("Wrong passwords from one address do not keep another from logging in", async () => {
  const verdict = Promise.withResolvers<null>();
  const reports: string[][] = [];
  const reportLimit = (...report: string[]) => reports.push(report);
  const broker = { advertised: [], reportLimit, authentication: { httpLogin: () => verdict.promise } };
  const gateway = new Gateway(broker as never, { hosts: [] } as never, [{ mechanisms: ["PLAIN"] }] as never);
  const headers = { "content-type": "application/json", "authorization": "Basic YTpi" };
  const logIn = async (clientHost: string) =>
    (await gateway.answer(new Request("http://localhost/api/login", { method: "POST", headers }), clientHost)).status;
  const attempts = [...Array<string>(65).fill("::1"), "::2"].map(logIn);
  verdict.resolve(null);
  assert.deepEqual((await Promise.all(attempts)).slice(-3), [401, 503, 401]);
  assert.deepEqual(reports, [["the bound on simultaneous console logins", "::1"]]);
  assert.equal(await logIn("::1"), 401);
});

Deno.test("A request whose body arrives after its session was revoked is refused", async () => {
  let isValid = true;
  const proof = { principal: { id: "User:a", name: "a" }, isValid: () => isValid };
  const listener = { name: "PLAINTEXT", host: "localhost", port: 9092 };
  const broker = {
    memory: memoryBudget(),
    listeners: [listener],
    advertised: [listener],
    secret: { derive: () => "key" },
    eraser: { finishedCount: 0 },
    authentication: { isSecured: true, httpLogin: () => proof, tlsOf() {} },
    authorizer: { audit: { loggedIn() {} }, accessOf: () => ({ allows: () => false }) },
  };
  const settings = { hosts: [], config: BrokerConfig.of({}) };
  const gateway = new Gateway(broker as never, settings as never, [{ ...listener, mechanisms: ["PLAIN"] }] as never);
  const post = (name: string, more: Record<string, string>, body?: ReadableStream) => {
    const headers = { "content-type": "application/json", ...more };
    return gateway.answer(new Request(`http://localhost/api/${name}`, { method: "POST", headers, body }), "::1");
  };
  const token = await (await post("login", { authorization: "Basic YTpi" })).json();
  const { readable, writable } = new TransformStream();
  const answer = post("drain", { "kaas-token": token }, readable);
  isValid = false;
  await writable.close();
  assert.equal((await answer).status, 401);
});
