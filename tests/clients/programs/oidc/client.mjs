// A real OpenID provider with the client `service`. Every command returns the issuer and a new token.
// Arguments: the folder whose node_modules holds the provider, and the client's secret.

import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { serve } from "../node/driver.mjs";

// Standard output is for results.
console.info = console.error;
const [folder, secret] = process.argv.slice(2);
const { Provider } = createRequire(`${folder}/`)("oidc-provider");
const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const issuer = `http://127.0.0.1:${server.address().port}`;
const provider = new Provider(issuer, {
  clients: [{ client_id: "service", client_secret: secret, grant_types: ["client_credentials"], response_types: [] }],
  features: {
    clientCredentials: { enabled: true },
    resourceIndicators: {
      defaultResource: () => "urn:kafka",
      getResourceServerInfo: () => ({ scope: "", audience: "kafka", accessTokenFormat: "jwt" }),
    },
  },
});
server.on("request", provider.callback());

serve(async () => {
  const response = await fetch(`${issuer}/token`, {
    method: "POST",
    headers: { authorization: `Basic ${btoa(`service:${secret}`)}` },
    body: new URLSearchParams({ grant_type: "client_credentials" }),
  });
  return { issuer, token: (await response.json()).access_token };
}, () => null);
