/** ApiVersions (KIP-35, KIP-511, KIP-584): the supported APIs, versions and features, from the handler table. */

import { ErrorCode } from "../../base/errors.ts";
import { libraryOf } from "../../network/server/client_library.ts";
import type { AnyHandler, Handler, RequestContext } from "../../network/server/handler.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../protocol/messages/api_versions.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";

type ApiVersionsRequest = ValueOf<typeof apiVersionsRequest>;
type ApiVersionsResponse = InputOf<typeof apiVersionsResponse>;

/** Valid client software names and versions (KIP-511). */
const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/;

/** Serves ApiVersions, listing itself and the client-facing APIs in `others`. Each feature has just one level. */
export function apiVersionsHandler(
  others: readonly Pick<AnyHandler, "request" | "betweenBrokers" | "isListedFor">[],
  features: ReadonlyMap<string, number>,
  self: { readonly clusterId: string; readonly nodeId: number },
): Handler<ApiVersionsRequest, ApiVersionsResponse> {
  const served = others.filter(({ betweenBrokers }) => betweenBrokers !== true);
  const apiKeysFor = (context: RequestContext) =>
    [...served.filter((one) => one.isListedFor?.(context) ?? true).map(({ request }) => request), apiVersionsRequest]
      .map(({ apiKey, minVersion, maxVersion }) => ({ apiKey, minVersion, maxVersion }))
      .sort((a, b) => a.apiKey - b.apiKey);
  const refusal: ApiVersionsResponse = { errorCode: ErrorCode.INVALID_REQUEST, apiKeys: [], throttleTimeMs: 0 };
  const answer = {
    errorCode: ErrorCode.NONE,
    throttleTimeMs: 0,
    supportedFeatures: Array.from(features, ([name, level]) => ({ name, minVersion: level, maxVersion: level })),
    finalizedFeaturesEpoch: features.size === 0 ? -1 : 0,
    finalizedFeatures: Array.from(
      features,
      ([name, level]) => ({ name, maxVersionLevel: level, minVersionLevel: level }),
    ),
  };
  return {
    request: apiVersionsRequest,
    response: apiVersionsResponse,
    handle({ clientSoftwareName, clientSoftwareVersion, clusterId, nodeId }, context) {
      const { apiVersion, connectionState } = context;
      if (connectionState.login?.isInExchange) return { ...refusal, errorCode: ErrorCode.ILLEGAL_SASL_STATE };
      const apiKeys = apiKeysFor(context);
      if (apiVersion < 3) return { ...answer, apiKeys };
      if (!SOFTWARE.test(clientSoftwareName) || !SOFTWARE.test(clientSoftwareVersion)) return refusal;
      if ((clusterId === null) !== (nodeId === -1)) return refusal;
      // The address now belongs to another broker than the client's metadata says (KIP-1242).
      if (clusterId !== null && (clusterId !== self.clusterId || nodeId !== self.nodeId)) {
        return { ...refusal, errorCode: ErrorCode.REBOOTSTRAP_REQUIRED };
      }
      connectionState.softwareName = clientSoftwareName;
      connectionState.softwareVersion = clientSoftwareVersion;
      connectionState.library = libraryOf(clientSoftwareName, clientSoftwareVersion);
      return { ...answer, apiKeys };
    },
  };
}
