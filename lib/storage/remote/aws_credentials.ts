/** AWS's credential provider chain: shared files, web identity, container and instance roles. Renews what expires. */

import { defaultProvider } from "@aws-sdk/credential-provider-node";
// Imported statically: in a bundle, the AWS SDK's own dynamic import of this CommonJS module finds no named exports.
import { getDefaultRoleAssumer, getDefaultRoleAssumerWithWebIdentity } from "@aws-sdk/nested-clients/sts";
import { FetchHttpHandler } from "@smithy/fetch-http-handler";

export function credentialChain(region: string, timeoutMs: number) {
  // The default user agent and request handler need permissions that kaas does not have.
  const clientConfig = {
    region,
    requestHandler: new FetchHttpHandler({ requestTimeout: timeoutMs }),
    defaultUserAgentProvider: () => Promise.resolve<[string][]>([["kaas"]]),
  };
  return defaultProvider({
    clientConfig,
    roleAssumer: getDefaultRoleAssumer(clientConfig),
    roleAssumerWithWebIdentity: getDefaultRoleAssumerWithWebIdentity(clientConfig),
  });
}
