/** UpdateFeatures (0–2). Each feature has one fixed level, so only updates that change nothing succeed. */

import { ErrorCode } from "../../../base/errors.ts";
import { updateFeaturesRequest, updateFeaturesResponse } from "../../../protocol/messages/update_features.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";

/** The level of each feature (KIP-584). Clients of lower levels are served too. */
export const featureLevels: ReadonlyMap<string, number> = new Map([
  // 4.4-IV2. kaas has no metadata log, but tools take this feature for the broker's version.
  ["metadata.version", 33],
  // Every commit or abort bumps the producer epoch, and Produce adds partitions implicitly (KIP-890).
  ["transaction.version", 2],
  // Consumer-protocol groups (KIP-848).
  ["group.version", 1],
  // Share groups (KIP-932) with dead-letter queues (KIP-1191).
  ["share.version", 2],
  // Streams groups (KIP-1071).
  ["streams.version", 1],
  // These two change nothing in kaas, but `kafka-features upgrade --release-version` asks for all features at once.
  ["kraft.version", 1],
  ["eligible.leader.replicas.version", 1],
]);

export function updateFeaturesHandler(): CheckingHandler<
  ValueOf<typeof updateFeaturesRequest>,
  InputOf<typeof updateFeaturesResponse>
> {
  return {
    request: updateFeaturesRequest,
    response: updateFeaturesResponse,
    handle({ featureUpdates }) {
      const levelOf = (feature: string) => featureLevels.get(feature) ?? 0;
      const refused = featureUpdates.find(({ feature, maxVersionLevel }) => maxVersionLevel !== levelOf(feature))
        ?.feature;
      if (refused !== undefined) {
        const errorMessage = featureLevels.has(refused)
          ? `kaas supports only level ${levelOf(refused)} of ${refused}`
          : `kaas does not have the feature ${refused.slice(0, 200)}`;
        return { throttleTimeMs: 0, errorCode: ErrorCode.INVALID_UPDATE_VERSION, errorMessage };
      }
      const done = { errorCode: ErrorCode.NONE, errorMessage: null };
      return { throttleTimeMs: 0, ...done, results: featureUpdates.map(({ feature }) => ({ feature, ...done })) };
    },
  };
}
