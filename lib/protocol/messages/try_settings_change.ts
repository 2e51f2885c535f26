/** TrySettingsChange, an API of kaas: asks which values a broker would apply after a change. It changes nothing. */

import { array, int16, int8, message, string, struct } from "../schema.ts";

const head = { apiKey: 909, versions: "0", flexible: "0+" } as const;
const resources = array(struct({ type: int8(), name: string() }));

export const trySettingsChangeRequest = message(
  { name: "TrySettingsChangeRequest", type: "request", ...head },
  {
    altered: resources,
    /** Null removes a value. */
    changes: array(struct({ name: string(), value: string().nullable() })),
    /** Topics, or the broker that is asked. For that, a topic's setting stands for its default. */
    described: resources,
    settings: array(string()),
  },
);

export const trySettingsChangeResponse = message(
  { name: "TrySettingsChangeResponse", type: "response", ...head },
  {
    errorCode: int16().default(0),
    errorMessage: string().nullable().default(null),
    /** Lacks what does not exist, and what the caller may not describe. The values are in the order of `settings`. */
    results: array(struct({ name: string(), before: array(string().nullable()), after: array(string().nullable()) }))
      .default([]),
  },
);
