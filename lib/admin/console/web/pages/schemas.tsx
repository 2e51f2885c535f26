/** The schema registry: its subjects, their versions, and what has changed between two of them. */

import { useState } from "preact/hooks";
import type { Subject } from "../../api.ts";
import { link } from "../navigation.ts";
import { Choice } from "../parts/forms.tsx";
import { Figures, Loaded, Page } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { useQuery } from "../server.ts";
import { dateTime } from "../words.ts";

const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const REFRESH_MS = 10_000;

export function SchemasPage() {
  return (
    <Page title="Schemas" note="Serializers register schemas here, and so does kaas schemas register.">
      <Loaded answer={useQuery("subjects", {}, REFRESH_MS)}>
        {(subjects) => (
          <Table
            name="subjects"
            hasFilter
            rows={subjects}
            keyOf={(one) => one.name}
            columns={[
              {
                title: "Subject",
                value: (one) => one.name,
                show: (one) => <a href={link("schemas", one.name)}>{one.name}</a>,
              },
              { title: "Type", value: (one) => TYPES[one.type] },
              { title: "Version", value: (one) => one.version, format: String },
              { title: "ID", value: (one) => one.id, format: String, class: "wide" },
              { title: "Registered", value: (one) => dateTime(one.createdMs), class: "wide" },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

export function SubjectPage({ name }: { name: string }) {
  return (
    <Page title={name} parent="Schemas">
      <Loaded answer={useQuery("subject", { subject: name })}>
        {(subject) => <Versions name={name} {...subject} />}
      </Loaded>
    </Page>
  );
}

function Versions({ name, versions, compatibility }: Subject & { name: string }) {
  const [chosen, choose] = useState<{ version?: number; comparedWith?: number }>({});
  // A chosen version may have been deleted since.
  const version = versions.find((one) => one === chosen.version) ?? versions.at(-1)!;
  const comparedWith = versions.find((one) => one === chosen.comparedWith) ??
    versions.findLast((one) => one < version) ?? version;
  const options = Object.fromEntries(versions.map((one) => [one, `Version ${one}`]));
  return (
    <>
      <div class="row">
        <Choice<string>
          label="Show"
          options={options}
          value={`${version}`}
          set={(one) => choose({ version: Number(one) })}
        />
        <Choice<string>
          label="Compared with"
          options={{ ...options, [version]: "Nothing" }}
          value={`${comparedWith}`}
          set={(one) => choose({ version, comparedWith: Number(one) })}
        />
      </div>
      <Loaded answer={useQuery("schema", { subject: name, version, comparedWith }, REFRESH_MS)}>
        {({ type, id, createdMs, lines }) => (
          <>
            <Figures
              of={{ Type: TYPES[type], ID: id, Compatibility: compatibility, Registered: dateTime(createdMs) }}
            />
            <pre class="card schema">{lines.map(markedLine)}</pre>
          </>
        )}
      </Loaded>
    </>
  );
}

function markedLine(line: string) {
  return line.startsWith("+") ? <ins>{line}</ins> : line.startsWith("-") ? <del>{line}</del> : `${line}\n`;
}
