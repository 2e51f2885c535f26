/**
 * Confluent's REST API, as a table from paths to answers. It knows nothing of HTTP servers.
 *
 * Clients send parameters and fields that Confluent ignores. So a call is refused only for what Confluent would obey on
 * the same path, and kaas cannot.
 */

import { nextTurn } from "../base/clock.ts";
import { version as kaasVersion } from "../base/version.ts";
import type { Access } from "../security/authorization/authorizer.ts";
import { refuseCall, type RegistryCall, type RegistryReply } from "./api.ts";
import { type Config, parseBody } from "./bodies.ts";
import { schemaTypes } from "./formats/parsed_schema.ts";
import type { Registry } from "./registry.ts";
import { RestCall } from "./rest_call.ts";
import type { ScopeSettings, StoredVersion } from "./store.ts";
import { contextNamed, DEFAULT_CONTEXT, GLOBAL_SCOPE, referencedSubject, splitSubject } from "./subjects.ts";

/** Returns the body: a string as it is, and any other value as JSON. */
type Answer = (call: RestCall) => unknown;
type Resource = Readonly<Record<string, Answer>>;

const config: Resource = {
  GET: (call) => configJson(settingOf(call, call.scope("Describe"), "config")),
  async PUT(call) {
    const scope = call.scope("AlterConfigs");
    const changes = parseBody.config(call.request.body);
    if (changes.alias) {
      const target = referencedSubject(changes.alias, scope);
      // An alias directs the registrations of others to its target.
      call.require("Write", target);
      call.requireLink(scope, target);
      // Imported versions answer for the default context, and an alias would put others in their place.
      const hidesImport = call.registry.store.versionsOf(scope).some(({ isImported }) => isImported);
      if (hidesImport && splitSubject(scope).context !== DEFAULT_CONTEXT) call.require("AlterConfigs");
    }
    await call.registry.configure(scope, changes);
    call.access.changed("schema config changed", { subject: scope, settings: Object.keys(changes).join() });
    return call.registry.store.settingsOf(scope).config ?? {};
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
    const { registry } = call;
    const isRecursive = call.flag("recursive") && splitSubject(scope).name === "";
    const mode = isRecursive ? registry.modeOf(scope) : settingOf(call, scope, "mode", "NO_SUBJECT");
    const isInside = (one: string) => referencedSubject("", one) === scope && registry.store.settingsOf(one).mode;
    for (const one of isRecursive ? registry.store.scopes.filter(isInside) : [scope]) {
      await registry.setMode(one, undefined, false);
      call.access.changed("schema mode deleted", { subject: one });
    }
    return { mode };
  },
};

/** The answers to these change only with the registry's revision. */
const lookups: Readonly<Record<string, Resource>> = {
  "schemas/ids/*": { GET: describeId },
  "schemas/ids/*/schema": { GET: (call) => schemaText(call, call.versionsOfId()[0]) },
  "schemas/guids/*": { GET: (call) => call.describe(call.versionsOfGuid()[0]) },
};

/** `*` stands for any segment. */
export const resources: Readonly<Record<string, Resource>> = {
  ...lookups,
  "schemas/ids/*/subjects": {
    GET: (call) => distinct(call, call.versionsOfId().filter((one) => call.lists(one)).map(({ subject }) => subject)),
  },
  "schemas/ids/*/versions": {
    GET: (call) =>
      call.page(call.versionsOfId(), (one) => call.lists(one) ? [{ subject: one.subject, version: one.version }] : []),
  },
  "schemas/guids/*/ids": {
    GET: (call) =>
      call.page(
        [...new Set(call.versionsOfGuid().map(({ schema }) => schema))],
        ({ context, id }) => [{ context, id }],
      ),
  },
  "schemas/types": { GET: () => schemaTypes },
  "schemas": { GET: listSchemas },
  "subjects": { GET: listSubjects },
  "subjects/*": {
    POST: async (call) => call.describe(await call.lookUp()),
    DELETE: deleteVersions,
  },
  "subjects/*/metadata": { GET: latestWithMetadata },
  "subjects/*/versions": { GET: listVersions, POST: register },
  "subjects/*/versions/*": {
    async GET(call) {
      refuseTagSearch(call);
      return call.describe(await call.version());
    },
    DELETE: async (call) => (await deleteVersions(call))[0],
  },
  "subjects/*/versions/*/schema": { GET: async (call) => schemaText(call, await call.version()) },
  "subjects/*/versions/*/referencedby": {
    GET(call) {
      const version = call.registry.version(call.subject("Describe"), call.versionNumber!, true);
      // The ID of a referrer in another context would mean another schema here.
      const referrers = call.registry.store.referrersOf(version)
        .filter((one) => one.schema.context === version.schema.context && call.lists(one) && call.sees(one.subject));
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
  "v1/metadata/id": {
    GET({ registry: { owner } }) {
      const clusters = { "kafka-cluster": owner.clusterId, "schema-registry-cluster": "schema-registry" };
      return { id: "", scope: { path: [], clusters } };
    },
  },
  "v1/metadata/version": { GET: () => ({ version: kaasVersion, commitId: "kaas" }) },
  "kaas/subjects/*/has/*": { GET: subjectHasSchema },
  "kaas/revision": {
    GET(call) {
      call.require("ClusterAction");
      return call.registry.revision;
    },
  },
  "kaas/scopes": {
    GET: (call) =>
      call.page(
        call.registry.store.scopes.sort(),
        (one) => splitSubject(one).name === "" || call.sees(one) ? [one] : [],
      ),
  },
  "kaas/highest-id/*": { PUT: reserveIds },
};
const routes = Object.entries(resources).map(([path, resource]) => ({
  pattern: path.split("/").filter(Boolean),
  resource,
  isLookup: path in lookups,
}));

/** @throws {RegistryError} @throws {KafkaError} if the journal fails */
export async function answerCall(
  registry: Registry,
  access: Access,
  { method, path, body }: RegistryCall,
): Promise<RegistryReply> {
  const [pathname] = path.split("?", 1);
  // A subject may contain an encoded slash.
  const all = pathname.split("/").filter(Boolean).map(decoded);
  const context = all[0] === "contexts" && all.length > 2 ? contextNamed(all.splice(0, 2)[1]) : undefined;
  const { pattern, resource, isLookup } =
    routes.find(({ pattern }) =>
      pattern.length === all.length && pattern.every((one, at) => one === "*" || one === all[at])
    ) ??
      refuseCall("NO_ROUTE", "HTTP 404 Not Found");
  if (!Object.hasOwn(resource, method)) refuseCall("WRONG_METHOD", "HTTP 405 Method Not Allowed");
  const segments = all.filter((_, at) => pattern[at] === "*");
  const call = new RestCall(registry, access, {
    segments,
    context,
    query: parseQuery(path.slice(pathname.length)),
    body,
  });
  const { revision } = registry;
  const answer = await resource[method](call);
  const isLasting = isLookup && !call.flag("fetchMaxId") && !call.hasSkippedImport;
  const lasts = isLasting ? { revision, subjects: [...call.revealed] } : undefined;
  return { status: 200, body: typeof answer === "string" ? answer : JSON.stringify(answer), lasts };
}

/** Confluent's Python client writes `deleted_only` for `deletedOnly`. */
function parseQuery(text: string): URLSearchParams {
  const camelCase = (name: string) => name.replace(/_([a-z])/g, (_, letter) => letter.toUpperCase());
  return new URLSearchParams(Array.from(new URLSearchParams(text), ([name, value]) => [camelCase(name), value]));
}

function refuseTagSearch(call: RestCall): void {
  if (call.request.query.get("findTags")) call.refuseParameter("findTags");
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

function describeId(call: RestCall): Promise<string> {
  refuseTagSearch(call);
  const [version] = call.versionsOfId();
  const maxId = () => Math.max(version.schema.id, call.registry.store.nextId(call.subjectParameter.context) - 1);
  return call.describe(version, call.flag("fetchMaxId") ? { maxId: maxId() } : undefined);
}

async function reserveIds(call: RestCall): Promise<object> {
  const { segments: [id], context = DEFAULT_CONTEXT } = call.request;
  call.require("AlterConfigs");
  await call.registry.reserve(context, Number(id));
  call.access.changed("schema IDs reserved", { context, id });
  return {};
}

async function schemaText(call: RestCall, version: StoredVersion): Promise<string> {
  return JSON.parse(await call.describe(version)).schema;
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
  const aliasOf = (scope: string) => store.settingsOf(scope).config?.alias;
  const targetOf = (scope: string) => referencedSubject(aliasOf(scope)!, scope);
  const isListed = (scope: string) =>
    splitSubject(scope).context === splitSubject(targetOf(scope)).context ? call.sees(scope) : isWanted(scope);
  const aliases = Map.groupBy(
    call.flag("aliases") ? store.scopes.filter((one) => aliasOf(one) && isListed(one)).sort() : [],
    targetOf,
  );
  const versionsOf = (subject: string) =>
    isWanted(subject) || (aliases.get(subject)?.some(isWanted) && call.sees(subject))
      ? store.versionsOf(subject).filter((one) => call.lists(one)).slice(call.flag("latestOnly") ? -1 : 0)
      : [];
  const jsonOf = (one: StoredVersion) =>
    call.versionJson(one, aliases.has(one.subject) ? { aliases: aliases.get(one.subject) } : undefined);
  const ruleType = call.request.query.get("ruleType");
  if (!ruleType) return call.page(store.subjects, versionsOf, jsonOf);
  const hasRule = ({ schema }: StoredVersion) =>
    schema.contractHash !== "" && schema.versions.length > 0 &&
    Object.values(store.contentOf(schema).ruleSet ?? {}).flat().some((rule) => Object(rule).type === ruleType);
  // Iterate by version rather than by subject, so that `page` yields often enough: each version may have to be parsed.
  return call.page(store.subjects.flatMap(versionsOf), (one) => hasRule(one) ? [one] : [], jsonOf);
}

function listVersions(call: RestCall): Promise<string> {
  if (call.flag("deletedAsNegative")) call.refuseParameter("deletedAsNegative");
  const versions = call.registry.versions(call.subject("Describe"), call.lists({ isDeleted: true }));
  return call.page(versions, (one) => call.lists(one) ? [one.version] : []);
}

function listContexts(call: RestCall): Promise<string> {
  const listed = new Set<string>();
  const prefix = contextNamed(call.request.query.get("contextPrefix") ?? "");
  return call.page(["", ...call.registry.store.subjects], (subject) => {
    const { context } = splitSubject(subject);
    if (listed.has(context) || !context.startsWith(prefix) || (subject !== "" && !call.sees(subject))) return [];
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
  const submission = call.submission(call.subject("Write"));
  const { schemaType, schemaTagsToAdd, schemaTagsToRemove, propagateSchemaTags } = submission.body;
  if (schemaTagsToAdd?.length || schemaTagsToRemove?.length || propagateSchemaTags) {
    refuseCall(
      "INVALID_SCHEMA",
      "kaas does not support changing tags; write them into the schema, or into metadata.tags",
    );
  }
  // The answer would check this only after the registration.
  call.checkFormat(() => schemaType);
  if (call.flag("force")) {
    refuseCall("BAD_REQUEST", "kaas does not support forced registration; set the level NONE, or the mode IMPORT");
  }
  // Choosing an ID needs a right on the cluster, because a very high ID would leave no IDs for other subjects.
  // An imported version also answers for the default context.
  if ((submission.body.id ?? 0) > 0) {
    call.require("AlterConfigs");
    call.subject("Write", true);
  }
  const requireLink = (target: string) => call.requireLink(submission.subject, target);
  const { version, isNew } = await call.registry.register(submission, requireLink);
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
  const subject = call.subject("Delete", true);
  const permanent = call.flag("permanent");
  const versions = await call.registry.delete(subject, call.versionNumber, permanent, (one) => call.sees(one.subject));
  call.access.changed("schema deleted", { subject, versions: versions.join(), permanent });
  return versions;
}

async function checkCompatibility(call: RestCall) {
  const messages = await call.registry.check(call.submission(call.subject("Describe")), call.versionNumber);
  return { is_compatible: messages.length === 0, ...call.flag("verbose") && { messages } };
}

/** Returns the setting in effect for the whole registry or with `defaultToGlobal`, and otherwise the scope's own. */
function settingOf<Kind extends keyof ScopeSettings>(call: RestCall, scope: string, kind: Kind, code?: "NO_SUBJECT") {
  const { registry } = call;
  const settings: ScopeSettings = scope === "" || scope === GLOBAL_SCOPE || call.flag("defaultToGlobal")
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
