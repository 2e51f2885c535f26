/** Transactions: those that coordinators know, and those that hang in a partition. */

import { useState } from "preact/hooks";
import type { HangingTransaction, Transaction } from "../../api.ts";
import { onCluster } from "../navigation.ts";
import { Action } from "../parts/action.tsx";
import { Field, Form } from "../parts/forms.tsx";
import { Badge, Loaded, Page, Section } from "../parts/layout.tsx";
import { Table } from "../parts/table.tsx";
import { query, useQuery } from "../server.ts";
import { count, dateTime, duration, partitionList } from "../words.ts";

export function TransactionsPage() {
  const abort = ({ transactionalId, state, startedAtMs }: Transaction) =>
    state === "Ongoing" && (
      <Action
        label="Abort"
        subject={transactionalId}
        isDangerous
        needs={{ operation: "Write", type: "transactionalId", name: transactionalId }}
        name="abortTransaction"
        input={() => ({ transactionalId, startedAtMs })}
      />
    );
  return (
    <Page title="Transactions" note="An open transaction holds back the read_committed consumers of its partitions.">
      <Loaded answer={useQuery("transactions", {})}>
        {({ all, missing }) => (
          <>
            {missing.length > 0 && (
              <p class="card warn" role="status">
                The transactions of broker {missing.join(", ")}{" "}
                are missing until it responds, or another broker has taken over.
              </p>
            )}
            <Table
              name="transactions"
              hasFilter
              rows={all}
              pageSize={15}
              keyOf={(one) => one.transactionalId}
              columns={[
                {
                  title: "Transactional ID",
                  value: (one) => one.transactionalId,
                  class: "name",
                },
                {
                  title: "State",
                  value: (one) => one.state,
                  show: (one) => <Badge tone={one.openMs === null ? "plain" : "warn"}>{one.state}</Badge>,
                  class: "wide",
                },
                { title: "Open for", value: (one) => one.openMs, format: duration },
                { title: "Producer", value: (one) => one.producerId, format: String, class: "wide" },
                { title: "Partitions", value: (one) => partitionList(one.partitions) },
                { title: "Actions", show: abort, class: "actions" },
              ]}
            />
          </>
        )}
      </Loaded>
      <Hanging />
    </Page>
  );
}

function Hanging() {
  const [found, setFound] = useState<HangingTransaction[] | null>(null);
  const abort = (one: HangingTransaction) => (
    <Action
      label="Abort"
      subject={`in ${one.topic}/${one.partition}`}
      isDangerous
      needs={onCluster("Alter")}
      name="abortHanging"
      input={() => one}
      onDone={() => setFound((all) => all!.filter((other) => other !== one))}
    />
  );
  return (
    <Section
      title="Hanging transactions"
      note="Open in a partition but unknown to any coordinator, so they never time out."
    >
      <Form
        submit="Check partitions"
        isInline
        run={async ({ minutes }) =>
          setFound(await query("hangingTransactions", { olderThanMs: Number(minutes) * 6e4 }))}
      >
        <Field label="Idle minutes" name="minutes" type="number" min={0} defaultValue="15" required />
      </Form>
      {found && (
        <Table
          name="hanging transactions"
          rows={found}
          keyOf={(one) => `${one.topic}/${one.partition}/${one.startOffset}`}
          columns={[
            { title: "Partition", value: (one) => `${one.topic}/${one.partition}` },
            { title: "From offset", value: (one) => one.startOffset, format: count },
            { title: "Producer", value: (one) => one.producerId, format: String, class: "wide" },
            { title: "Last message", value: (one) => dateTime(Date.parse(one.lastRecordAt)), class: "wide" },
            { title: "Actions", show: abort, class: "actions" },
          ]}
        />
      )}
    </Section>
  );
}
