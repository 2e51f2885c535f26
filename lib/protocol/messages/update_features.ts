/**
 * UpdateFeatures (KIP-584).
 *
 * v1 kinds of downgrades, and dry runs (KIP-778) · v2 one result for all features.
 */

import { array, bool, int16, int32, int8, message, string, struct } from "../schema.ts";

export const updateFeaturesRequest = message(
  { name: "UpdateFeaturesRequest", apiKey: 57, type: "request", versions: "0-2", flexible: "0+" },
  {
    timeoutMs: int32().default(60000),
    featureUpdates: array(
      struct({
        feature: string(),
        maxVersionLevel: int16(),
        allowDowngrade: bool().until(0),
        upgradeType: int8().since(1).default(1),
      }),
    ),
    validateOnly: bool().since(1).default(false),
  },
);

export const updateFeaturesResponse = message(
  { name: "UpdateFeaturesResponse", apiKey: 57, type: "response", versions: "0-2", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable(),
    results: array(struct({ feature: string(), errorCode: int16(), errorMessage: string().nullable() })).until(1),
  },
);
