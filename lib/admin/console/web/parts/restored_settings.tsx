/** The settings of a topic that is undeleted, cloned or restored. */

import { Field, parseKeyValueLines } from "./forms.tsx";

export function RestoredSettings() {
  return (
    <>
      <Field label="Other settings" name="settings" rows={2} placeholder="name=value, one per line" />
      <p>
        If retention.ms or retention.bytes would delete messages at once, it becomes -1, unless you set it here. The
        topic's page shows what applies.
      </p>
    </>
  );
}

/** Parses the field of {@link RestoredSettings}. @throws {Error} */
export function settingsOf(text: string): Record<string, string> {
  return Object.fromEntries(parseKeyValueLines(text));
}
