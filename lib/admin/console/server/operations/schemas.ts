/** The subjects of the cluster's own schema registry. */

import { index, text } from "../../../../operations/declaration.ts";
import { RegistryClient, restPath } from "../../../schemas/client.ts";
import { differenceLines } from "../../../schemas/differences.ts";
import type { SubjectSummary } from "../../api.ts";
import { query } from "./operation.ts";

export const schemas = {
  subjects: query(
    {},
    (_, client) =>
      Array.fromAsync(
        RegistryClient.of(client).latestVersions(),
        ({ subject, schemaType, version, id, ts }): SubjectSummary => (
          { name: subject, type: schemaType!, version, id, createdMs: ts! }
        ),
      ),
  ),
  subject: query({ subject: text }, async ({ subject }, client) => {
    const registry = RegistryClient.of(client);
    const config = await registry.call<{ compatibilityLevel: string }>(
      "GET",
      restPath`/config/${subject}?defaultToGlobal=true`,
    );
    return { versions: await registry.versions(subject), compatibility: config.compatibilityLevel };
  }),
  schema: query(
    { subject: text, version: index, comparedWith: index },
    async ({ subject, version, comparedWith }, client) => {
      const registry = RegistryClient.of(client);
      const shown = await registry.version(subject, version);
      const lines = differenceLines(await registry.version(subject, comparedWith), shown);
      return { name: subject, type: shown.schemaType!, version, id: shown.id, createdMs: shown.ts!, lines };
    },
  ),
};
