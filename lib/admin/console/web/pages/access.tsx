/** Users, ACLs and quotas, and the question "may alice write to orders?". */

import { useState } from "preact/hooks";
import type { Acl } from "../../../../security/authorization/acl.ts";
import type { AccessQuestion, Output, User } from "../../api.ts";
import { onCluster, useAccount } from "../navigation.ts";
import { Action } from "../parts/action.tsx";
import { Choice, Field, Form } from "../parts/forms.tsx";
import { Badge, Loaded, Page, Section } from "../parts/layout.tsx";
import { Quotas } from "../parts/quotas.tsx";
import { Table } from "../parts/table.tsx";
import { query, useQuery } from "../server.ts";

const needs = onCluster("Alter");
const operations = [
  "Read",
  "Write",
  "Create",
  "Delete",
  "Alter",
  "Describe",
  "DescribeConfigs",
  "AlterConfigs",
  "ClusterAction",
  "IdempotentWrite",
];

function spoken(name: string): string {
  return name.replace(/\B[A-Z]/g, " $&").toLowerCase();
}

function choices(names: string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, spoken(name)]));
}

function questionOf({ user, host, operation, type, name = "kafka-cluster" }: Record<string, string>): AccessQuestion {
  return { principal: user.startsWith("User:") ? user : `User:${user}`, host, operation, type, name } as AccessQuestion;
}

function QuestionFields({ isRule, topic }: { isRule?: boolean; topic?: string }) {
  const [type, setType] = useState("topic");
  return (
    <>
      <Field label="User" name="user" placeholder="alice" required />
      <Choice label="Operation" name="operation" options={choices(isRule ? [...operations, "All"] : operations)} />
      <Choice
        label="Resource"
        name="type"
        options={choices(["topic", "group", "transactionalId", "cluster"])}
        value={type}
        set={setType}
      />
      {type !== "cluster" && <Field label="Name" name="name" placeholder="orders" defaultValue={topic} required />}
      {type !== "cluster" && isRule && (
        <Choice
          label="Pattern"
          name="patternType"
          options={{ literal: "This name, or * for all", prefix: "All names with this prefix" }}
        />
      )}
      <Field label="From host" name="host" defaultValue={isRule ? "*" : "127.0.0.1"} required />
    </>
  );
}

export function AccessPage() {
  const { rights } = useAccount();
  return (
    <Page title="Access">
      <Acls />
      <Users />
      {rights.includes("DescribeConfigs") && <Quotas />}
    </Page>
  );
}

/** All ACLs, or those that cover a topic. */
export function Acls({ topic }: { topic?: string }) {
  return (
    <Loaded answer={useQuery("acls", { topic })}>
      {(acls) =>
        acls === null ? <p class="card">The brokers have no authorizer, so every client may do everything.</p> : (
          <>
            {topic === undefined && <Question />}
            <AclList acls={acls} topic={topic} />
          </>
        )}
    </Loaded>
  );
}

/** Returns all that one kind of client needs. Read and Write imply Describe. */
function grantOf({ user, reads, writes, group, transactionalId, application }: Record<string, string>) {
  const allow = (operation: string, type: string, names = "") =>
    (names === "" ? [] : names.replace(/(?<=\w), *$/, "").split(",")).map((name) => name.trim()).map((name): Acl => ({
      ...questionOf({ user, host: "*", operation, type, name: name.replace(/(?<=.)\*$/, "") }),
      patternType: /.\*$/.test(name) ? "prefix" : "literal",
      permission: "Allow",
    }));
  // Kafka Streams names its internal topics and its transactions after the application.
  const own = application && `${application.trim()}-*`;
  return {
    acls: [
      ...allow("Read", "topic", reads),
      ...allow("Write", "topic", writes),
      ...allow("Read", "group", group ?? application),
      ...allow("Write", "transactionalId", transactionalId ?? own),
      ...allow("All", "topic", own),
    ],
  };
}

function GrantFields({ topic }: { topic?: string }) {
  const [role, setRole] = useState("Consumer");
  return (
    <>
      <Field label="User" name="user" placeholder="alice" required />
      <Choice<string>
        label="Role"
        options={["Consumer", "Producer", "Streams application"]}
        value={role}
        set={setRole}
      />
      {role !== "Producer" && <Field label="Topics to read" name="reads" defaultValue={topic} required />}
      {role !== "Consumer" && (
        <Field
          label="Topics to write"
          name="writes"
          defaultValue={role === "Producer" ? topic : ""}
          required={role === "Producer"}
        />
      )}
      {role === "Consumer" && <Field label="Groups" name="group" required />}
      {role === "Producer" && <Field label="Transactional IDs" name="transactionalId" placeholder="None" />}
      {role === "Streams application" && <Field label="Application ID" name="application" required />}
      <small>Separate names with commas. A name that ends with * is a prefix.</small>
    </>
  );
}

function Question() {
  const [answer, setAnswer] = useState<Output<"checkAccess"> | null>(null);
  return (
    <div class="card stack" onInput={() => setAnswer(null)}>
      <h2>May a user do this?</h2>
      <Form submit="Check" isInline run={async (values) => setAnswer(await query("checkAccess", questionOf(values)))}>
        <QuestionFields />
      </Form>
      {answer && (
        <p role="status">
          <Badge tone={answer.isAllowed ? "good" : "bad"}>{answer.isAllowed ? "Allowed" : "Denied"}</Badge>{" "}
          {answer.reason}
        </p>
      )}
    </div>
  );
}

function AclList({ acls, topic }: { acls: Acl[]; topic?: string }) {
  const resource = (acl: Acl) => `${spoken(acl.type)} ${acl.patternType === "prefix" ? "with prefix " : ""}${acl.name}`;
  const ruleOf = ({ permission, patternType = "literal", ...values }: Record<string, string>) => (
    { acls: [{ ...questionOf(values), permission, patternType } as Acl] }
  );
  const remove = (acl: Acl) => (
    <Action
      label="Delete"
      subject="ACL"
      isDangerous
      needs={needs}
      name="deleteAcl"
      input={() => acl}
    />
  );
  const add = (
    <>
      <Action label="Grant" subject="a role" needs={needs} name="createAcls" input={grantOf}>
        <GrantFields topic={topic} />
      </Action>
      <Action label="Add ACL" needs={needs} name="createAcls" input={ruleOf}>
        <Choice label="Permission" name="permission" options={choices(["Allow", "Deny"])} />
        <QuestionFields isRule topic={topic} />
      </Action>
    </>
  );
  return (
    <Section title="ACLs" actions={add}>
      <Table
        name="ACLs"
        hasFilter
        rows={acls}
        pageSize={15}
        keyOf={(one) => JSON.stringify(one)}
        columns={[
          { title: "Principal", value: (one) => one.principal },
          {
            title: "Rule",
            value: (one) => spoken(`${one.permission} ${one.operation}`),
            show: (one) => (
              <>
                <Badge tone={one.permission === "Allow" ? "good" : "bad"}>{spoken(one.permission)}</Badge>{" "}
                {spoken(one.operation)}
              </>
            ),
          },
          {
            title: "Resource",
            value: resource,
            show: (one) => <>{resource(one)}{one.host !== "*" && <small class="narrow">from {one.host}</small>}</>,
          },
          { title: "Host", value: (one) => one.host, class: "wide" },
          { title: "Actions", show: remove, class: "actions" },
        ]}
      />
    </Section>
  );
}

function PasswordFields() {
  const field = { type: "password", autocomplete: "new-password", required: true } as const;
  return (
    <>
      <Field label="Password" name="password" {...field} />
      <Field label="Password again" name="again" {...field} />
    </>
  );
}

/** @throws {Error} */
function passwordOf({ password, again }: Record<string, string>): string {
  if (password !== again) throw new Error("The passwords differ.");
  return password;
}

function Users() {
  const answer = useQuery("users", {});
  const actions = ({ name: user }: User) => (
    <>
      <Action
        label="Set password"
        subject={`of ${user}`}
        needs={needs}
        name="setPassword"
        input={(values) => ({ user, password: passwordOf(values), isNew: false })}
      >
        <PasswordFields />
      </Action>{" "}
      <Action label="Delete" subject={user} isDangerous needs={needs} name="deleteUser" input={() => ({ user })} />
    </>
  );
  return (
    <Section
      title="Users"
      actions={
        <Action
          label="Create user"
          needs={needs}
          name="setPassword"
          input={(values) => ({ user: values.user, password: passwordOf(values), isNew: true })}
        >
          <Field label="Name" name="user" required />
          <PasswordFields />
        </Action>
      }
    >
      <Loaded answer={answer}>
        {(users) => (
          <Table
            name="users"
            hasFilter={users.length > 15}
            rows={users}
            pageSize={15}
            keyOf={(one) => one.name}
            columns={[
              { title: "User", value: (one) => one.name },
              { title: "Mechanisms", value: (one) => one.mechanisms.join(", "), class: "wide" },
              { title: "Actions", show: actions, class: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}
