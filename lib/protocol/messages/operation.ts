/** The API that carries all of kaas's own operations; `lib/operations/table.ts` declares them. */

import { array, bool, bytes, int16, int32, int64, message, string, uuid } from "../schema.ts";

const head = { apiKey: 960, versions: "0", flexible: "0+" } as const;

/** While an operation runs, the client sends the same request again. A repeated `id` starts nothing. */
export const operationRequest = message(
  { name: "OperationRequest", type: "request", ...head },
  {
    name: string(),
    id: uuid(),
    /** JSON with `input` and `conditions`. */
    body: bytes(),
  },
);

export const operationResponse = message(
  { name: "OperationResponse", type: "response", ...head },
  {
    errorCode: int16().default(0),
    errorMessage: string().nullable().default(null),
    /** The broker's version. */
    release: string(),
    progress: string(),
    /** JSON; null while the operation runs. */
    result: bytes().nullable().default(null),
  },
);

const earlier = { ...head, apiKey: 902 };

/**
 * What `kaas health` asked before there were operations. A broker that has only this API is of such a release. Today's
 * brokers refuse it in words, since that command would take silence for an outage.
 */
export const earlierHealthRequest = message(
  { name: "EarlierHealthRequest", type: "request", ...earlier },
  { includePartitions: bool(), includeMetrics: bool() },
);

export const earlierHealthResponse = message(
  { name: "EarlierHealthResponse", type: "response", ...earlier },
  {
    errorCode: int16(),
    errorMessage: string().nullable(),
    version: string().default(""),
    uptimeMs: int64().default(0),
    connections: int32().default(0),
    problems: array(string()).default([]),
    warnings: array(string()).default([]),
    partitions: array(string()).default([]),
    metrics: string().default(""),
  },
);
