/** The calls, objects and errors of Confluent's Schema Registry API, for both its ends. */

import { limitReached } from "../base/client.ts";
import { CommandFailure } from "../base/command_errors.ts";
import type { SchemaType } from "./formats/parsed_schema.ts";

export const REGISTRY_PORT = 8081;
export const CONTENT_TYPE = "application/vnd.schemaregistry.v1+json";
/** The largest body of a request. */
export const MAX_REQUEST_BYTES = 2 << 20;
/** How many schemas a schema may use, directly or not, and the characters of all their texts. */
export const MAX_IMPORTS = 500;
export const MAX_SOURCE_LENGTH = 4 << 20;

/** An HTTP request. `path` includes the query, and `body` is JSON or empty. */
export interface RegistryCall {
  readonly method: string;
  readonly path: string;
  readonly body: string;
}

export interface RegistryReply {
  readonly status: number;
  readonly body: string;
  /** Set only if other brokers may cache this reply. */
  readonly lasts?: Lasting | undefined;
}

/** A cached reply is valid until the registry's revision changes, for callers who may describe all these subjects. */
export interface Lasting {
  readonly revision: string;
  readonly subjects: readonly string[];
}

export interface Reference {
  readonly name: string;
  readonly subject: string;
  readonly version: number;
}

export interface Metadata {
  readonly tags?: Record<string, string[]>;
  readonly properties?: Record<string, string>;
  readonly sensitive?: string[];
}

/** Rules by phase. The registry only stores them; clients run them. */
export type RuleSet = Partial<
  Record<"migrationRules" | "domainRules" | "encodingRules", { name?: string; mode?: unknown }[]>
>;

/** What Confluent calls a data contract, without the schema. */
export interface Contract {
  readonly metadata?: Metadata;
  readonly ruleSet?: RuleSet;
}

/** All that an ID stands for. */
export interface SchemaContent extends Contract {
  /** Other registries leave out AVRO. */
  readonly schemaType?: SchemaType;
  readonly references?: readonly Reference[];
  readonly schema: string;
}

/** A version of a subject. */
export interface RegisteredSchema extends SchemaContent {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
  readonly guid?: string;
  /** The time of the registration, in ms since 1970. */
  readonly ts?: number;
  readonly deleted?: boolean;
}

/** The first three digits are the HTTP status. */
export const RegistryCode = {
  BAD_REQUEST: 400,
  UNAUTHENTICATED: 401,
  FOREIGN_ORIGIN: 403,
  DENIED: 40301,
  NO_ROUTE: 404,
  NO_SUBJECT: 40401,
  NO_VERSION: 40402,
  NO_SCHEMA: 40403,
  SUBJECT_SOFT_DELETED: 40404,
  SUBJECT_NOT_SOFT_DELETED: 40405,
  VERSION_SOFT_DELETED: 40406,
  VERSION_NOT_SOFT_DELETED: 40407,
  NO_CONFIG: 40408,
  NO_MODE: 40409,
  WRONG_METHOD: 405,
  INCOMPATIBLE: 40901,
  TOO_LARGE: 413,
  WRONG_CONTENT_TYPE: 415,
  INVALID_SCHEMA: 42201,
  INVALID_VERSION: 42202,
  INVALID_LEVEL: 42203,
  INVALID_MODE: 42204,
  NOT_PERMITTED: 42205,
  REFERENCED: 42206,
  INVALID_SUBJECT: 42208,
  INVALID_RULES: 42210,
  BUSY: 429,
  INTERNAL: 500,
  STORAGE: 50001,
  NO_OWNER: 50003,
} as const;

/** A refused call. The message is for people. */
export class RegistryError extends CommandFailure {
  constructor(readonly code: number, message: string) {
    super(message);
  }

  get status(): number {
    return Number(`${this.code}`.slice(0, 3));
  }

  get reply(): RegistryReply {
    return { status: this.status, body: JSON.stringify({ error_code: this.code, message: this.message }) };
  }
}

export function refuseCall(code: keyof typeof RegistryCode, message: string): never {
  throw new RegistryError(RegistryCode[code], message);
}

/** Refuses a call that has reached a bound, and reports that as {@link limitReached} does. */
export function refuseAtBound(what: string, code: keyof typeof RegistryCode, message: string): never {
  limitReached(`the bound on ${what}`);
  refuseCall(code, message);
}

/** A `catch` handler for what a registry does not have. */
export function ignoreMissing(error: unknown): undefined {
  if (!(error instanceof RegistryError && error.status === 404)) throw error;
}

/** A `catch` handler that turns a {@link RegistryError} into a reply. Rethrows other errors. */
export function replyOfRefusal(error: unknown): RegistryReply {
  if (error instanceof RegistryError) return error.reply;
  throw error;
}
