/**
 * The subset of the Kubernetes API that kaas uses: basic verbs and watches on resources of any kind. {@link KubeApi} is
 * implemented by `client.ts`, and by a fake in tests.
 *
 * Updates use optimistic concurrency: they carry the `resourceVersion` that was read, and fail with status 409 if the
 * object has changed since.
 */

/** A kind of resource, as URLs and objects name it. */
export interface ResourceKind {
  /** Empty for the core group. */
  readonly group: string;
  readonly version: string;
  readonly plural: string;
  readonly kind: string;
  readonly namespaced: boolean;
}

/** The metadata fields that kaas uses. Other fields are preserved. */
export interface ObjectMeta {
  readonly name: string;
  readonly namespace?: string;
  readonly uid?: string;
  readonly resourceVersion?: string;
  /** Incremented on each change to the spec. */
  readonly generation?: number;
  readonly creationTimestamp?: string;
  /** Set when deletion is requested. The object remains until its last finalizer is removed. */
  readonly deletionTimestamp?: string;
  readonly finalizers?: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly ownerReferences?: readonly OwnerReference[];
  readonly managedFields?: readonly ManagedFields[];
  readonly [key: string]: unknown;
}

/** The fields of an object that one client has set. */
export interface ManagedFields {
  readonly manager?: string;
  /** `Apply` for a server-side apply, otherwise `Update`. */
  readonly operation?: string;
  /** A tree of field names, each with the prefix `f:`. */
  readonly fieldsV1?: unknown;
}

/** Identifies an object's owner, for garbage collection. */
export interface OwnerReference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
  readonly controller?: boolean;
  readonly blockOwnerDeletion?: boolean;
}

/** Any resource. */
export interface KubeObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: ObjectMeta;
  readonly spec?: unknown;
  readonly status?: unknown;
  readonly [key: string]: unknown;
}

/** A list of resources and its resource version, from which a watch can start. */
export interface KubeList {
  readonly items: readonly KubeObject[];
  readonly resourceVersion: string;
}

/** A watch event. A bookmark only advances the resource version. */
export type WatchEvent =
  | { readonly type: "ADDED" | "MODIFIED" | "DELETED"; readonly object: KubeObject }
  | { readonly type: "BOOKMARK"; readonly resourceVersion: string };

export interface ListOptions {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
}

export interface WatchOptions extends ListOptions {
  /** The version to resume from; see {@link KubeList}. */
  readonly resourceVersion: string;
  readonly signal?: AbortSignal;
  /** Called when the API server has accepted the watch. */
  onOpen?(): void;
}

/** Values that an object must still have for the deletion to proceed. */
export interface DeletePreconditions {
  readonly uid?: string;
  readonly resourceVersion?: string;
}

/** A change of one field. */
export interface FieldChange {
  /** A JSON pointer, such as `/spec/replicas`. */
  readonly path: string;
  readonly value: unknown;
  readonly fieldManager: string;
  readonly subresource?: "scale";
}

/** A request that the API server rejected or that got no response. */
export class KubeError extends Error {
  override readonly name = "KubeError";

  constructor(
    /** The HTTP status; 0 if there was no valid response. */
    readonly status: number,
    /** The API server's status reason, such as `Conflict` or `Expired`. */
    readonly reason: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }

  /** Whether the object was modified concurrently or already exists. */
  get isConflict(): boolean {
    return this.status === 409;
  }

  /** Whether the same request may succeed later. */
  get isTransient(): boolean {
    // Server-side apply reports an unknown field or a wrong type with status 500.
    if (this.status === 500 && /failed to (create typed patch object|convert)/.test(this.message)) return false;
    return this.status === 0 || this.status === 429 || this.status >= 500;
  }

  /** Whether the requested resource version is too old. The caller must relist. */
  get isExpired(): boolean {
    return this.status === 410;
  }
}

/** A Kubernetes API client. All methods throw {@link KubeError}. */
export interface KubeApi {
  /** The namespace used for namespaced resources. */
  readonly namespace: string;
  /** Returns a client whose requests, also those in flight, fail once `signal` aborts. A watch has its own signal. */
  until(signal: AbortSignal): KubeApi;
  /** Returns the object, or null if it does not exist. */
  get(kind: ResourceKind, name: string): Promise<KubeObject | null>;
  list(kind: ResourceKind, options?: ListOptions): Promise<KubeList>;
  create(kind: ResourceKind, object: KubeObject): Promise<KubeObject>;
  replace(kind: ResourceKind, object: KubeObject): Promise<KubeObject>;
  /** Replaces only the status. */
  replaceStatus(kind: ResourceKind, object: KubeObject): Promise<KubeObject>;
  /** Performs a forced server-side apply: `fieldManager` takes ownership of the fields in `object`. */
  apply(kind: ResourceKind, object: KubeObject, fieldManager: string): Promise<KubeObject>;
  /** Replaces a field as a whole, including what other clients have added to it. */
  setField(kind: ResourceKind, name: string, change: FieldChange): Promise<void>;
  /** Writes that the API server validates but does not store. */
  readonly dryRun: {
    create(kind: ResourceKind, object: KubeObject): Promise<void>;
    apply(kind: ResourceKind, object: KubeObject, fieldManager: string): Promise<void>;
    setField(kind: ResourceKind, name: string, change: FieldChange): Promise<void>;
  };
  /** Deletes an object. Resolves to whether it existed. */
  delete(kind: ResourceKind, name: string, preconditions?: DeletePreconditions): Promise<boolean>;
  /**
   * Streams all changes after a resource version over one connection. Resolves when the API server closes the watch, as
   * it does periodically, or when `signal` aborts.
   */
  watch(kind: ResourceKind, options: WatchOptions, onEvent: (event: WatchEvent) => void): Promise<void>;
}

/** Returns the kind's `apiVersion` (`group/version`). */
export function apiVersionOf({ group, version }: ResourceKind): string {
  return group === "" ? version : `${group}/${version}`;
}

export const leases: ResourceKind = {
  group: "coordination.k8s.io",
  version: "v1",
  plural: "leases",
  kind: "Lease",
  namespaced: true,
};
