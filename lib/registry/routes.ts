/** Confluent's REST API, as a table from paths to answers. It knows nothing of HTTP servers. */

import { nextTurn } from "../base/clock.ts";
import type { Access } from "../security/authorization/authorizer.ts";
import { refuseCall, type RegistryCall } from "./api.ts";
import { type Config, parseBody } from "./bodies.ts";
import { schemaTypes } from "./formats/parsed_schema.ts";
import type { Registry } from "./registry.ts";
import { RestCall, versionJson } from "./rest_call.ts";
import type { ScopeSettings, StoredVersion } from "./store.ts";
import { contextNamed, DEFAULT_CONTEXT, splitSubject } from "./subjects.ts";

/** Returns the body: a string as it is, and any other value as JSON. */
type Answer = (call: RestCall) => unknown;
type Resource = Readonly<Record<string, Answer>>;

const config: Resource = {
  GET: (call) => configJson(settingOf(call, call.scope("Describe"), "config")),
  async PUT(call) {
    const scope = call.scope("AlterConfigs");
    const changes = parseBody.config(call.request.body);
    await call.registry.configure(scope, changes);
    call.access.changed("schema config changed", { subject: scope, settings: Object.keys(changes).join() });
    return changes;
  },
  async DELETE(call) {
    const scope = call.scope("AlterConfigs");
    const former = settingOf(call, scope, "config", "NO_SUBJECT");
    await call.registry.configure(scope, undefined);
    call.access.changed("schema config deleted", { subject: scope });
    return configJson(former);
  },
};

const mode: Resource = {
  GET: (call) => ({ mode: settingOf(call, call.scope("Describe"), "mode") }),
  async PUT(call) {
    const scope = call.scope("AlterConfigs");
    const { mode } = parseBody.mode(call.request.body);
    await call.registry.setMode(scope, mode, call.flag("force"));
    call.access.changed("schema mode changed", { subject: scope, mode });
    return { mode };
  },
  async DELETE(call) {
    const scope = call.scope("AlterConfigs");
    const mode = settingOf(call, scope, "mode", "NO_SUBJECT");
    await call.registry.setMode(scope, undefined, false);
    call.access.changed("schema mode deleted", { subject: scope });
    return { mode };
  },
};

/** `*` stands for any segment. */
const resources: Readonly<Record<string, Resource>> = {
  "schemas/ids/*": { GET: (call) => call.describe(call.versionsOfId()[0]) },
  "schemas/ids/*/schema": { GET: (call) => schemaText(call, call.versionsOfId()[0]) },
  "schemas/ids/*/subjects": {
    GET: (call) => distinct(call, call.versionsOfId().filter((one) => call.lists(one)).map(({ subject }) => subject)),
  },
  "schemas/ids/*/versions": {
    GET: (call) =>
      call.page(call.versionsOfId(), (one) => call.lists(one) ? [{ subject: one.subject, version: one.version }] : []),
  },
  "schemas/guids/*": { GET: (call) => call.describe(versionsOfGuid(call)[0]) },
  "schemas/guids/*/ids": {
    GET: (call) =>
      call.page([...new Set(versionsOfGuid(call).map(({ schema }) => schema))], ({ context, id }) => [{ context, id }]),
  },
  "schemas/types": { GET: () => schemaTypes },
  "schemas": { GET: listSchemas },
  "subjects": { GET: listSubjects },
  "subjects/*": {
    POST: async (call) => call.describe(await call.registry.lookUp(call.submission("Describe"), call.flag("deleted"))),
    DELETE: deleteVersions,
  },
  "subjects/*/metadata": { GET: latestWithMetadata },
  "subjects/*/versions": { GET: listVersions, POST: register },
  "subjects/*/versions/*": {
    GET: (call) => call.describe(call.version()),
    DELETE: async (call) => (await deleteVersions(call))[0],
  },
  "subjects/*/versions/*/schema": { GET: (call) => schemaText(call, call.version()) },
  "subjects/*/versions/*/referencedby": {
    GET(call) {
      const referrers = call.registry.store.referrersOf(call.version(true))
        .filter((one) => call.lists(one) && call.sees(one.subject));
      return distinct(call, referrers.map(({ schema }) => schema.id));
    },
  },
  "compatibility/subjects/*/versions": { POST: checkCompatibility },
  "compatibility/subjects/*/versions/*": { POST: checkCompatibility },
  "config": config,
  "config/*": config,
  "mode": mode,
  "mode/*": mode,
  "contexts": { GET: listContexts },
  "": { GET: () => ({}), POST: () => ({}) },
  "kaas/subjects/*/has/*": { GET: subjectHasSchema },
};
const routes = Object.entries(resources).map(([path, resource]) => ({
  pattern: path.split("/").filter(Boolean),
  resource,
}));
const NO_QUERY = new URLSearchParams();

/** Resolves to the body of the answer. @throws {RegistryError} @throws {KafkaError} if the journal fails */
export async function answerCall(
  registry: Registry,
  access: Access,
  { method, path, body }: RegistryCall,
): Promise<string> {
  const [pathname] = path.split("?", 1);
  // A subject may contain an encoded slash.
  const all = pathname.split("/").filter(Boolean).map(decoded);
  const context = all[0] === "contexts" && all.length > 2 ? contextNamed(all.splice(0, 2)[1]) : DEFAULT_CONTEXT;
  const { pattern, resource } =
    routes.find(({ pattern }) =>
      pattern.length === all.length && pattern.every((one, at) => one === "*" || one === all[at])
    ) ??
      refuseCall("NO_ROUTE", "HTTP 404 Not Found");
  if (!Object.hasOwn(resource, method)) refuseCall("WRONG_METHOD", "HTTP 405 Method Not Allowed");
  const segments = all.filter((_, at) => pattern[at] === "*");
  const query = pathname === path ? NO_QUERY : new URLSearchParams(path.slice(pathname.length));
  const answer = await resource[method](new RestCall(registry, access, { segments, context, query, body }));
  return typeof answer === "string" ? answer : JSON.stringify(answer);
}

function decoded(segment: string): string {
  try {
    return segment.includes("%") ? decodeURIComponent(segment) : segment;
  } catch {
    return refuseCall("BAD_REQUEST", "the path has a malformed escape");
  }
}

function distinct(call: RestCall, items: readonly unknown[]): Promise<string> {
  return call.page([...new Set(items)], (item) => [item]);
}

async function schemaText(call: RestCall, version: StoredVersion): Promise<string> {
  return JSON.parse(await call.describe(version)).schema;
}

function versionsOfGuid(call: RestCall): StoredVersion[] {
  const schemas = call.registry.store.schemasWith(call.request.segments[0].toLowerCase());
  return call.visible(schemas.flatMap(({ versions }) => versions));
}

function listSubjects(call: RestCall): Promise<string> {
  const { store } = call.registry;
  const isWanted = call.subjectFilter(":*:");
  return call.page(store.subjects, (subject) => {
    const isDeleted = store.versionsOf(subject).every((one) => one.isDeleted);
    return isWanted(subject) && call.lists({ isDeleted }) ? [subject] : [];
  });
}

function listSchemas(call: RestCall): Promise<string> {
  const { store } = call.registry;
  const isWanted = call.subjectFilter("");
  const versionsOf = (subject: string) =>
    isWanted(subject)
      ? store.versionsOf(subject).filter((one) => call.lists(one)).slice(call.flag("latestOnly") ? -1 : 0)
      : [];
  return call.page(store.subjects, versionsOf, (one) => versionJson(one, store.contentText(one.schema)));
}

function listVersions(call: RestCall): Promise<string> {
  const versions = call.registry.versions(call.subject("Describe"), call.lists({ isDeleted: true }));
  return call.page(versions, (one) => call.lists(one) ? [one.version] : []);
}

function listContexts(call: RestCall): Promise<string> {
  const listed = new Set<string>();
  return call.page(["", ...call.registry.store.subjects], (subject) => {
    const { context } = splitSubject(subject);
    if (listed.has(context) || (subject !== "" && !call.sees(subject))) return [];
    listed.add(context);
    return [context];
  });
}

async function latestWithMetadata(call: RestCall): Promise<string> {
  const { registry, request: { query } } = call;
  const values = query.getAll("value");
  for (const version of registry.versions(call.subject("Describe"), call.flag("deleted")).toReversed()) {
    const properties = registry.store.contentOf(version.schema).metadata?.properties;
    if (properties && query.getAll("key").every((key, at) => properties[key] === values[at])) {
      return call.describe(version);
    }
    await nextTurn();
  }
  return refuseCall("NO_SCHEMA", "Schema not found");
}

async function register(call: RestCall): Promise<string> {
  const submission = call.submission("Write");
  // A chosen ID can use up the IDs of all subjects.
  if ((submission.body.id ?? 0) > 0) call.require("AlterConfigs");
  const { version, isNew } = await call.registry.register(submission);
  if (isNew) {
    call.access.changed("schema registered", {
      subject: version.subject,
      version: version.version,
      id: version.schema.id,
    });
  }
  return call.describe(version);
}

async function deleteVersions(call: RestCall): Promise<number[]> {
  const subject = call.subject("Delete");
  const permanent = call.flag("permanent");
  const versions = await call.registry.delete(subject, call.versionNumber, permanent);
  call.access.changed("schema deleted", { subject, versions: versions.join(), permanent });
  return versions;
}

async function checkCompatibility(call: RestCall) {
  const messages = await call.registry.check(call.submission("Describe"), call.versionNumber);
  return { is_compatible: messages.length === 0, ...call.flag("verbose") && { messages } };
}

/** Returns the setting in effect for a context or with `defaultToGlobal`, and otherwise the subject's own. */
function settingOf<Kind extends keyof ScopeSettings>(call: RestCall, scope: string, kind: Kind, code?: "NO_SUBJECT") {
  const { registry } = call;
  const settings: ScopeSettings = splitSubject(scope).name === "" || call.flag("defaultToGlobal")
    ? { config: registry.configOf(scope), mode: registry.modeOf(scope) }
    : registry.store.settingsOf(scope);
  return settings[kind] ??
    refuseCall(code ?? (kind === "mode" ? "NO_MODE" : "NO_CONFIG"), `Subject '${scope}' has no ${kind} of its own`);
}

function configJson({ compatibility, ...others }: Config) {
  return { compatibilityLevel: compatibility, ...others };
}

/**
 * Answers brokers whether an ID or GUID is a live version of a subject. A `*` at the end of the subject stands for the
 * name of one of the schema's records.
 */
function subjectHasSchema(call: RestCall): boolean {
  call.require("ClusterAction");
  const { registry: { store }, request: { segments: [, id] } } = call;
  const wanted = call.subject("Describe");
  const { context } = splitSubject(wanted);
  return store.schemasWith(/^\d+$/.test(id) ? Number(id) : id).some((schema) => {
    if (schema.context !== context) return false;
    const subjects = new Set(
      wanted.endsWith("*") ? store.recordNamesOf(schema).map((name) => wanted.slice(0, -1) + name) : [wanted],
    );
    return schema.versions.some(({ subject, isDeleted }) => !isDeleted && subjects.has(subject));
  });
}
