/** The quotas of users, client ids and addresses. */

import type { Quota } from "../../api.ts";
import { onCluster } from "../navigation.ts";
import { useQuery } from "../server.ts";
import { byteRate } from "../words.ts";
import { Action } from "./action.tsx";
import { Choice, Field } from "./forms.tsx";
import { Loaded, Section } from "./layout.tsx";
import { Table } from "./table.tsx";

const names = [
  "producer_byte_rate",
  "consumer_byte_rate",
  "request_percentage",
  "controller_mutation_rate",
  "connection_creation_rate",
];

function holderOf({ holder }: Quota): string {
  return Object.entries(holder).map(([type, name]) => `${type} ${name ?? "*"}`).join(", ");
}

function quotaOf({ quota, value, ...fields }: Record<string, string>) {
  return { holder: Object.fromEntries(Object.entries(fields).filter(([, name]) => name !== "")), quota, value };
}

export function Quotas() {
  const needs = onCluster("AlterConfigs");
  const remove = (one: Quota) => (
    <Action
      label="Delete"
      subject={`${one.quota} of ${holderOf(one)}`}
      isDangerous
      needs={needs}
      name="alterQuota"
      input={() => ({
        holder: Object.fromEntries(Object.entries(one.holder).map(([type, name]) => [type, name ?? "*"])),
        quota: one.quota,
        value: null,
      })}
    />
  );
  const add = (
    <Action label="Set quota" needs={needs} name="alterQuota" input={quotaOf}>
      <p>Name a user, a client ID, or both; for connections, an address. * sets the default.</p>
      <Field label="User" name="user" />
      <Field label="Client ID" name="client-id" />
      <Field label="Address" name="ip" />
      <Choice label="Quota" name="quota" options={names} />
      <Field label="Limit" name="value" placeholder="10MiB" required />
    </Action>
  );
  return (
    <Section title="Quotas" note="Each broker applies them to its own traffic." actions={add}>
      <Loaded answer={useQuery("quotas", {})}>
        {(quotas) => (
          <Table
            name="quotas"
            hasFilter={quotas.length > 15}
            rows={quotas}
            pageSize={15}
            keyOf={(one) => JSON.stringify(one)}
            columns={[
              { title: "For", value: holderOf },
              { title: "Quota", value: (one) => one.quota },
              {
                title: "Limit",
                value: (one) => one.value,
                show: ({ quota, value }) => quota.includes("byte") ? byteRate(value) : value,
                class: "number",
              },
              { title: "Actions", show: remove, class: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}
