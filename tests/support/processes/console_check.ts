/** Checks that a packaged broker serves the web console. */

import assert from "node:assert/strict";

export async function checkConsole(url: string): Promise<void> {
  const text = async (path: string, init?: RequestInit) => await (await fetch(`${url}/${path}`, init)).text();
  assert.match(await text(""), /src="app.tsx"/);
  assert.match(await text("app.tsx"), /from ".\/packages\/preact.js"/);
  const call = { method: "POST", headers: { "content-type": "application/json" }, body: "{}" };
  assert.match(await text("api/cluster", call), /"state":"up"/);
}
