/** The meta-schemas of all drafts, which any schema may refer to. They come with Ajv. */

import { Ajv } from "ajv";
import draft04 from "ajv-draft-04";
import { Ajv2019 } from "ajv/dist/2019.js";
import { Ajv2020 } from "ajv/dist/2020.js";
import draft06 from "ajv/dist/refs/json-schema-draft-06.json" with { type: "json" };

let all: Map<string, unknown> | undefined;

/** Returns the meta-schema at an address without a fragment, or undefined. People mix up http and https there. */
export function metaSchemaAt(address: string): unknown {
  if (!/^https?:\/\/json-schema\.org\//.test(address)) return undefined;
  all ??= new Map(
    [draft04.default, Ajv, Ajv2019, Ajv2020]
      .flatMap((Draft) => Object.values(new Draft().schemas).map((one) => Object(one!.schema)))
      .concat(draft06)
      .map((json) => [new URL(json.$id ?? json.id).pathname, json]),
  );
  return all.get(new URL(address).pathname);
}
