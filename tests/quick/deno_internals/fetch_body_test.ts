import assert from "node:assert/strict";
import { uncopiedBody } from "../../../lib/deno_internals/fetch_body.ts";

Deno.test("Deno's fetch API does not copy an uncopiedBody, and sends it with a Content-Length", async () => {
  const bytes = new Uint8Array(1000);
  const [uncopied, usual] = [uncopiedBody(bytes), bytes].map((body) => new Response(body));
  bytes.fill(7);
  assert.deepEqual(await uncopied.bytes(), bytes, "the body was copied");
  assert.notDeepEqual(await usual.bytes(), bytes, "Deno no longer copies bodies, so uncopiedBody can go");

  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => Response.json([request.headers.get("content-length"), ...await request.bytes()]),
  );
  const response = await fetch(`http://127.0.0.1:${server.addr.port}`, { method: "PUT", body: uncopiedBody(bytes) });
  assert.deepEqual(await response.json(), ["1000", ...bytes]);
});
