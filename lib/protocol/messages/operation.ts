/** The API that carries all of kaas's own operations; `lib/operations/table.ts` declares them. */

import { bytes, int16, message, string, uuid } from "../schema.ts";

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
