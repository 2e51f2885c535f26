/** A loopback server with the part of the S3 API that kaas uses, which a test can make misbehave. */

import { dirname } from "node:path";
import { pathsIn } from "./support.ts";

export const BUCKET = "bucket";

export interface S3Request {
  readonly method: string;
  /** The object's key; for a listing, its prefix. */
  readonly key: string;
  readonly isListing: boolean;
  readonly query: URLSearchParams;
  readonly headers: Headers;
}

export function s3Error(status: number, code: string, message = "", headers: HeadersInit = {}): Response {
  return new Response(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`, { status, headers });
}

/** The answers of Amazon's S3 that say nothing about an object's content. */
export const S3_FAILURES = {
  SlowDown: () => s3Error(503, "SlowDown", "Please reduce your request rate."),
  AccessDenied: () => s3Error(403, "AccessDenied", "User is not authorized to perform: kms:Decrypt"),
  InvalidObjectState: () => s3Error(403, "InvalidObjectState", "The operation is not valid for the storage class"),
  InternalError: () => s3Error(500, "InternalError", "We encountered an internal error."),
};

/** The bucket's objects are the files below `folder`, so a `file://` URL shows the same repository. */
export class S3Mock implements AsyncDisposable {
  readonly url = `s3://${BUCKET}`;
  /** Returns the answer to a request, or nothing to let the bucket answer. */
  intercept: (request: S3Request) => Response | undefined | void = () => {};
  /** Selects the objects that are listed as GLACIER. They cannot be read unless `isThawed`. */
  isArchived: (key: string) => boolean = () => false;
  isThawed = false;
  readonly #server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (one) => this.#answer(one));
  readonly environment = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${this.#server.addr.port}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "key",
    AWS_EC2_METADATA_DISABLED: "true",
  };

  constructor(private readonly folder: string) {}

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }

  async #answer(request: Request): Promise<Response> {
    const { method, headers } = request;
    const { pathname, searchParams: query } = new URL(request.url);
    const isListing = query.has("list-type");
    const key = isListing ? query.get("prefix")! : decodeURIComponent(pathname.slice(`/${BUCKET}/`.length));
    const body = await request.bytes();
    const intercepted = this.intercept({ method, key, isListing, query, headers });
    if (intercepted) return intercepted;
    if (isListing) return this.#list(key, query.get("start-after") ?? "", query.has("delimiter"));
    const path = `${this.folder}/${key}`;
    const stored = await Deno.readFile(path).catch(() => undefined);
    if (method === "DELETE") {
      await Deno.remove(path).catch(() => {});
      return new Response(null, { status: 204 });
    }
    if (method === "PUT") {
      if (stored && headers.has("if-none-match")) return s3Error(412, "PreconditionFailed");
      Deno.mkdirSync(dirname(path), { recursive: true });
      Deno.writeFileSync(`${path}.tmp`, body);
      Deno.renameSync(`${path}.tmp`, path);
      return new Response();
    }
    if (stored === undefined) return s3Error(404, "NoSuchKey");
    if (this.isArchived(key) && !this.isThawed) return S3_FAILURES.InvalidObjectState();
    const [first, last] = headers.get("range")?.match(/\d+/g)?.map(Number) ?? [];
    return first === undefined ? new Response(stored) : new Response(stored.slice(first, last + 1), { status: 206 });
  }

  #list(prefix: string, after: string, hasDelimiter: boolean): Response {
    const keys = pathsIn(this.folder, /./).map((path) => path.slice(this.folder.length + 1));
    const entries = keys.filter((key) => key.startsWith(prefix) && key > after).map((key) => {
      const slash = hasDelimiter ? key.indexOf("/", prefix.length) : -1;
      if (slash >= 0) return `<CommonPrefixes><Prefix>${key.slice(0, slash + 1)}</Prefix></CommonPrefixes>`;
      const storageClass = this.isArchived(key) ? "GLACIER" : "STANDARD";
      return `<Contents><Key>${key}</Key><StorageClass>${storageClass}</StorageClass></Contents>`;
    });
    const listing = `<IsTruncated>false</IsTruncated>${[...new Set(entries)].join("")}`;
    return new Response(`<ListBucketResult>${listing}</ListBucketResult>`);
  }
}
