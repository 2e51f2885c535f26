/** DescribeLag, between brokers: asks the leader of partitions how far offsets are behind, in offsets and in time. */

import { array, int32, int64, message, string, struct } from "../schema.ts";

/** Positions of a request beyond this many get no result. */
export const MAX_LAG_POSITIONS = 1000;

/** The lag of an offset that no record has reached yet. */
export const BEYOND_THE_END = -2;

export const describeLagRequest = message(
  { name: "DescribeLagRequest", apiKey: 901, type: "request", versions: "0", flexible: "0+" },
  {
    positions: array(struct({ topic: string(), partition: int32(), offset: int64() })),
  },
);

export const describeLagResponse = message(
  { name: "DescribeLagResponse", apiKey: 901, type: "response", versions: "0", flexible: "0+" },
  {
    /** In the order of the request. A number that is not known is -1. */
    results: array(struct({
      /** The offsets up to the high watermark. */
      lag: int64(),
      /** For how long the first record from the offset on has waited; 0 if there is none. */
      lagMs: int64(),
    })),
  },
);
