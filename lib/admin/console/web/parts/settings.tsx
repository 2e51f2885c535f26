/** The settings of a topic or a broker, with their documentation and source. Changed settings come first. */

import { useState } from "preact/hooks";
import type { Right, Setting, SettingsOwner } from "../../api.ts";
import { useQuery } from "../server.ts";
import { bytes, exactDuration } from "../words.ts";
import { Action } from "./action.tsx";
import { Check, Field } from "./forms.tsx";
import { Badge, Loaded } from "./layout.tsx";
import { Table } from "./table.tsx";

function inWords({ name, value }: Setting): string | null {
  const format = name.endsWith(".ms") ? exactDuration : name.endsWith(".bytes") ? bytes : null;
  const number = Number(value);
  return format === null || !(number >= 1000) ? null : number > 2 ** 62 ? "no limit" : format(number);
}

export function Settings({ owner, rights }: { owner: SettingsOwner; rights: Right[] }) {
  const [showsAll, setShowsAll] = useState(false);
  const isShown = ({ source, hasEffect }: Setting) => showsAll || source !== "default" || hasEffect;
  const edit = ({ name, value, source, readOnly, documentation, basis }: Setting) =>
    !readOnly && rights.includes("AlterConfigs") && (
      <Action
        label="Edit"
        subject={name}
        submit="Save"
        name="alterSetting"
        basis={basis}
        input={({ value, reset, all }) => ({
          ...owner,
          ...all && { name: "" },
          setting: name,
          value: reset ? null : value,
        })}
      >
        <p class="muted">{documentation}</p>
        <Field label="Value" name="value" defaultValue={value ?? ""} />
        {owner.kind === "broker" && <Check label="For all brokers" name="all" />}
        {source !== "default" && source !== "static" && (owner.kind === "broker" || source === "topic") && (
          <Check label="Use the default instead" name="reset" />
        )}
      </Action>
    );
  return (
    <Loaded answer={useQuery("settings", owner)}>
      {(settings) => (
        <Table
          name="settings"
          hasFilter
          tools={<Check label="Show those without effect" set={setShowsAll} />}
          rows={settings.filter(isShown).sort((a, b) =>
            Number(a.source === "default") - Number(b.source === "default")
          )}
          keyOf={(one) => one.name}
          columns={[
            {
              title: "Setting",
              value: (one) => one.name,
              keywords: (one) => one.documentation,
              show: (one) => (
                <>
                  <strong>{one.name.split(/(?<=\.)/).map((word, at) => [word, <wbr key={at} />])}</strong>
                  <small class="wide">{one.documentation}</small>
                </>
              ),
            },
            {
              title: "Value",
              value: (one) => one.value ?? "",
              show: (one) => (
                <>
                  <code>{one.value ?? "–"}</code>
                  <small>{inWords(one)}</small>
                </>
              ),
              class: "quarter",
            },
            {
              title: "Source",
              value: (one) => one.source,
              show: ({ source }) => <Badge tone={source === "default" ? "plain" : "warn"}>{source}</Badge>,
            },
            { title: "Actions", show: edit, class: "actions" },
          ]}
        />
      )}
    </Loaded>
  );
}
