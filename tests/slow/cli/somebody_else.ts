/** Changes a cluster while a preview is open. A command's question blocks its process, so this is also a program. */

import assert from "node:assert/strict";

export async function openTransaction(port: number, name: string) {
  // Most runs of the program need no Kafka client, which takes long to load.
  const { WireClient } = await import("../../support/brokers/wire_broker.ts");
  const { RawClient } = await import("../../support/clients/raw_client.ts");
  const { succeeds, transactionalAt } = await import("../../support/clients/wire_transactions.ts");
  using client = await RawClient.connect(port);
  const producer = await transactionalAt(new WireClient(client), name);
  await succeeds(() => producer.produce(name, 1, ["open"]));
}

/** @param calls changes of the console, or `openTransaction`, each with its input */
export async function meanwhile({ url, port }, calls) {
  for (const [name, input] of calls) {
    if (name === "openTransaction") await openTransaction(port, input);
    else {
      const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(input) };
      assert.ifError((await (await fetch(`${url}/api/${name}`, request)).json()).error);
    }
  }
}

export function meanwhileSync({ url, port }, calls) {
  const args = ["run", "-A", "--no-check", import.meta.url, JSON.stringify([{ url, port }, calls])];
  const { success, stderr } = new Deno.Command(Deno.execPath(), { args }).outputSync();
  assert.ok(success, new TextDecoder().decode(stderr));
}

if (import.meta.main) await meanwhile(...JSON.parse(Deno.args[0]));
