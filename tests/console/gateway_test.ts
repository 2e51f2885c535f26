/** The gateway's limit on log-ins, with a broker that answers when the test says so. */

import assert from "node:assert/strict";
import { Gateway } from "../../cli/console/gateway.ts";

Deno.test("Wrong passwords from one address do not keep another from logging in", async () => {
  const verdict = Promise.withResolvers<null>();
  const broker = { advertised: [], authentication: { httpLogin: () => verdict.promise } };
  const gateway = new Gateway(broker as never, { hosts: [] } as never, [{ mechanisms: ["PLAIN"] }] as never);
  const headers = { "content-type": "application/json", "authorization": "Basic YTpi" };
  const logIn = async (clientHost: string) =>
    (await gateway.answer(new Request("http://localhost/api/login", { method: "POST", headers }), clientHost)).status;
  const attempts = [...Array<string>(65).fill("::1"), "::2"].map(logIn);
  verdict.resolve(null);
  assert.deepEqual((await Promise.all(attempts)).slice(-3), [401, 503, 401]);
  assert.equal(await logIn("::1"), 401);
});
