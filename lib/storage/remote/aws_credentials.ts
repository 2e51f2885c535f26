/** AWS's credential provider chain: shared files, web identity, container and instance roles. Renews what expires. */

import { defaultProvider } from "@aws-sdk/credential-provider-node";
// Imported statically: in a bundle, the AWS SDK's own dynamic import of this CommonJS module finds no named exports.
import { getDefaultRoleAssumer, getDefaultRoleAssumerWithWebIdentity } from "@aws-sdk/nested-clients/sts";
import { getProfileName, parseKnownFiles } from "@smithy/core/config";
import { FetchHttpHandler } from "@smithy/fetch-http-handler";

/** Returns the region of the profile in use, from the shared configuration files. */
export async function profileRegion(): Promise<string | undefined> {
  return (await parseKnownFiles({ ignoreCache: true }))[getProfileName({})]?.region;
}

export function credentialChain(region: string, timeoutMs: number) {
  // The default user agent and request handler need permissions that kaas does not have.
  const clientConfig = {
    region,
    requestHandler: new FetchHttpHandler({ requestTimeout: timeoutMs }),
    defaultUserAgentProvider: () => Promise.resolve<[string][]>([["kaas"]]),
  };
  const newChain = () =>
    defaultProvider({
      clientConfig,
      ignoreCache: true,
      roleAssumer: getDefaultRoleAssumer(clientConfig),
      roleAssumerWithWebIdentity: getDefaultRoleAssumerWithWebIdentity(clientConfig),
    });
  let chain = newChain();
  return {
    credentials: () => chain(),
    /** Rereads the shared files, in which Vault or SSM may have replaced the keys. The SDK keeps such keys for ever. */
    async renew(): Promise<void> {
      try {
        if ((await chain()).expiration !== undefined) return;
        const renewed = newChain();
        // While the file is being rewritten, the chain may go on to the machine's role, which is another identity.
        if ((await renewed()).expiration === undefined) chain = renewed;
      } catch {
        // The caller reports the object store's refusal, and the next refusal leads here again.
      }
    },
  };
}
