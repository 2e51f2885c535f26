/** Secrets that people put into URLs. */

import assert from "node:assert/strict";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { adminText, tryAdmin } from "../../support/processes/admin.ts";
import { run } from "../../support/processes/command_line.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const SECRET = "wJal/K7+hunter2";

Deno.test("No command repeats the secret in a URL that it refuses", () =>
  withFolder(async (folder) => {
    const store = `s3://KEY:${SECRET}@bucket/prefix`;
    for (
      const line of [
        `broker --data ${folder} --set backup.url=${store}`,
        `broker --data ${folder} --backup=${store}`,
        `broker --data ${folder} --console-registry ftp://me:${SECRET}@127.0.0.1`,
        `backup status ${store}`,
        `restore ${store} --data ${folder}`,
        `standby ${store} --data ${folder} --once`,
        `schemas import https://me:${SECRET}@127.0.0.1`,
      ]
    ) {
      const { code, out, err } = await run(line.split(" "));
      assert.notEqual(code, 0, line);
      assert.doesNotMatch(out + err, /hunter2|wJal/, line);
    }
  }));

Deno.test("DescribeConfigs hides the secret in a URL", async () => {
  await using wire = await WireBroker.start({ "backup.restore.urls": `s3://KEY:${SECRET}@bucket` });
  const { port } = wire.broker.listeners[0];
  assert.match(await adminText("configs describe --broker 0 --all", { port }), /s3:\/\/\*\*\*@bucket/);
});

Deno.test("kaas schemas import takes the password of the URL's user from a variable", async () => {
  await using wire = await WireBroker.start();
  const logins = new Set<string | null>();
  await using source = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ headers }) => {
    logins.add(headers.get("authorization"));
    return new Response("", { status: 401 });
  });
  const password = `${SECRET}%zz:@`;
  await tryAdmin(`schemas import http://me@127.0.0.1:${source.addr.port}`, {
    port: wire.broker.listeners[0].port,
    environment: { KAAS_CLIENT_REGISTRY_PASSWORD: password },
  });
  assert.deepEqual([...logins], [`Basic ${btoa(`me:${password}`)}`]);
});
