/**
 * An object store behind the S3 API, for `s3://BUCKET/PREFIX`. It needs only PutObject, GetObject, ListObjectsV2 and
 * DeleteObject. Endpoint, region and credentials come from the variables that AWS's own tools read.
 */

import { createHash } from "node:crypto";
import process from "node:process";
import { AwsV4Signer } from "aws4fetch";
import { retry } from "../../base/async/retry.ts";
import { uncopiedBody } from "../../deno_internals/fetch_body.ts";
import {
  type ByteRange,
  type Deadline,
  ignoreLost,
  isLost,
  LostObjectError,
  type ObjectStore,
  StoreError,
  withDeadline,
} from "./object_store.ts";

type Environment = Readonly<Record<string, string>>;

/** Who signs the requests, and for which region. */
interface Identity {
  readonly region: string;
  credentials(): Promise<{ accessKeyId: string; secretAccessKey: string; sessionToken?: string }>;
  /** Looks for new credentials, after the object store has rejected the present ones. Never rejects. */
  renew?(): Promise<void>;
}

/** Throttled attempts do not count: they are repeated until the request's timeout. */
const ATTEMPTS = 4;
/**
 * How long a first attempt without a body waits for the response to begin. Each {@link LARGE_WRITE_BYTES} of body add
 * one whole request timeout, and each unanswered attempt doubles the wait.
 */
const MIN_ANSWER_MS = 3000;
const LARGE_WRITE_BYTES = 1 << 20;
const PRECONDITION_FAILED = 412;
const NOT_IMPLEMENTED = 501;
const DEFAULT_REGION = "us-east-1";
const TRANSIENT_CODES = ["RequestTimeout", "BadDigest", "ConditionalRequestConflict"];
const THROTTLING_CODE = /SlowDown|Throttl|TooManyRequests|RequestLimitExceeded/;
const CREDENTIALS_CODE = /AccessKey|Signature|Token|AccessDenied/;
/** How Alibaba's OSS, Tencent's COS and Huawei's OBS demand the bucket in the host name. */
const HOST_STYLE_CODES = ["SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired"];
const ARCHIVE_CLASS = /^(GLACIER|DEEP_ARCHIVE)$/;
const decoder = new TextDecoder();

/** The object store has answered that the request is wrong, so the same request is not repeated. */
class RejectedError extends StoreError {
  status = 0;
  code = "";
}

export async function s3Store(url: string, environment: Environment, deadline: Deadline): Promise<ObjectStore> {
  const [bucket, ...folders] = url.slice("s3://".length).split("/");
  const prefix = folders.map((folder) => `${folder}/`).join("");
  const { region, credentials, renew } = await identityOf(environment, deadline);
  const endpoint = (environment.AWS_ENDPOINT_URL_S3 || environment.AWS_ENDPOINT_URL)?.replace(/\/+$/, "");
  let base = endpoint ? `${endpoint}/${bucket}` : amazonAddress(bucket, region);
  const signing = { service: "s3", region, cache: new Map() };
  let client: Deno.HttpClient | undefined;

  /**
   * Sends one request, and reads its response. If that fails, later requests get new connections. They would otherwise
   * keep using one that has gone silent, until TCP gives up after a quarter of an hour.
   */
  async function exchange(address: URL, init: RequestInit, onResponse: () => void) {
    const used = client ??= Deno.createHttpClient({});
    try {
      const response = await fetch(address, { ...init, client: used, redirect: "manual" }).finally(onResponse);
      return { response, bytes: await response.bytes() };
    } catch (error) {
      if (client === used) {
        client = undefined;
        // The requests in flight continue.
        used.close();
      }
      throw error;
    }
  }

  function request(
    method: string,
    key: string,
    { target = escapedPath(prefix + key), headers = {}, body, range }: RequestParts = {},
  ): Promise<Uint8Array> {
    const name = `${url}/${key}`;
    if (range) headers = { ...headers, range: `bytes=${range.position}-${range.position + range.length - 1}` };
    // Retry an unanswered small request early, so that it does not hold up incremental backups or a standby's promotion
    // for the whole timeout.
    let answerMs = MIN_ANSWER_MS + deadline.timeoutMs * (body?.length ?? 0) / LARGE_WRITE_BYTES;
    let hasRenewed = false;
    const attempt = async (signal: AbortSignal): Promise<Uint8Array> => {
      const keys = await credentials();
      const address = base;
      const signed = await new AwsV4Signer({ ...signing, ...keys, method, url: `${address}/${target}`, headers })
        .sign();
      const silence = new AbortController();
      const timer = deadline.clock.schedule(answerMs, () => {
        answerMs *= 2;
        silence.abort(new Error("the object store does not answer"));
      });
      const init = { ...signed, body: body && uncopiedBody(body), signal: AbortSignal.any([signal, silence.signal]) };
      const { response, bytes } = await exchange(signed.url, init, () => timer.cancel());
      if (response.ok) {
        // HTTP lets a server or proxy ignore the range. The whole object in its place would look like damage.
        const isWhole = range && response.status === 200 && !response.headers.has("content-range");
        return isWhole ? bytes.slice(range.position, range.position + range.length) : bytes;
      }
      const error = errorOf(name, response, decoder.decode(bytes), region);
      const code = error instanceof RejectedError ? error.code : "";
      if (endpoint && HOST_STYLE_CODES.includes(code)) base = endpoint.replace("://", `://${bucket}.`);
      if (base !== address) return await attempt(signal);
      if (renew && !hasRenewed && CREDENTIALS_CODE.test(code)) {
        hasRenewed = true;
        await renew();
        if ((await credentials()).secretAccessKey !== keys.secretAccessKey) return await attempt(signal);
      }
      throw error;
    };
    let failures = 0;
    return retry(deadline.clock, () => withDeadline(deadline, name, attempt), {
      backoff: { minMs: 200, maxMs: 2000 },
      timeoutMs: deadline.timeoutMs,
      isRetriable: (error) =>
        !isLost(error) && !(error instanceof RejectedError) &&
        ((error as StoreError).problem === "throttled" || ++failures < ATTEMPTS),
    });
  }

  async function get(key: string, range?: ByteRange): Promise<Uint8Array> {
    try {
      return await request("GET", key, { range });
    } catch (error) {
      if (!(error instanceof RejectedError && error.code === "AccessDenied")) throw error;
      // If listing is granted only below a prefix, Ceph answers like this for a missing object. A listing tells.
      const query = new URLSearchParams({ "list-type": "2", "max-keys": "1", prefix: prefix + key });
      const page = await listingPage(key, query).catch(() => Promise.reject(error));
      const [first] = textsOf(page, "Key");
      // The object may have been written just now.
      if (first === prefix + key) return await request("GET", key, { range });
      throw first === undefined && isTruncated(page) ? error : new LostObjectError("missing", `${url}/${key}`);
    }
  }

  async function listingPage(key: string, query: URLSearchParams): Promise<string> {
    const page = decoder.decode(await request("GET", key, { target: `?${query}` }));
    if (page.includes("</ListBucketResult>")) return page;
    throw new StoreError("unavailable", url, "the response is not an object listing");
  }

  async function put(key: string, body: Uint8Array, conditions: Record<string, string> = {}): Promise<void> {
    // The one checksum that all stores accept. Buckets with Object Lock require a checksum.
    const headers = { ...conditions, "content-md5": createHash("md5").update(body).digest("base64") };
    await request("PUT", key, { body, headers });
  }

  let hasConditions = true;
  async function create(key: string, body: Uint8Array): Promise<boolean> {
    try {
      await put(key, body, hasConditions ? { "if-none-match": "*" } : {});
      return true;
    } catch (error) {
      const status = error instanceof RejectedError && error.status;
      if (status === PRECONDITION_FAILED) return false;
      if (status !== NOT_IMPLEMENTED) throw error;
      hasConditions = false;
      return await put(key, body).then(() => true);
    }
  }

  return {
    url,
    put,
    create,
    get,
    async list(folder, after = "", onArchived) {
      const query = new URLSearchParams({
        "list-type": "2",
        delimiter: "/",
        "max-keys": "1000",
        prefix: prefix + folder,
        ...after && { "start-after": prefix + folder + after },
      });
      const names = new Set<string>();
      const nameOf = (key: string) => key.slice((prefix + folder).length).replace(/\/$/, "");
      for (;;) {
        const page = await listingPage(folder, query);
        for (const key of textsOf(page, "Key|Prefix")) names.add(nameOf(key));
        for (const entry of onArchived ? page.split("<Contents>").slice(1) : []) {
          if (ARCHIVE_CLASS.test(textsOf(entry, "StorageClass")[0])) onArchived!(nameOf(textsOf(entry, "Key")[0]));
        }
        const [token] = textsOf(page, "NextContinuationToken");
        if (!isTruncated(page)) return [...names].filter((name) => name > after).sort();
        if (!token || token === query.get("continuation-token")) {
          throw new StoreError("unavailable", url, "the listing cannot be continued");
        }
        query.set("continuation-token", token);
      }
    },
    delete: async (key) => void await request("DELETE", key).catch(ignoreLost),
  };
}

/** The signature covers the escaped path, and some stores check it against the path as it was sent. */
function escapedPath(key: string): string {
  return key.split("/").map(encodeURIComponent).join("/");
}

interface RequestParts {
  /** The path or query after the bucket's URL. Default: the object's escaped key. */
  readonly target?: string;
  readonly headers?: Record<string, string>;
  readonly body?: Uint8Array;
  readonly range?: ByteRange | undefined;
}

function amazonAddress(bucket: string, region: string): string {
  const host = `s3.${region}.amazonaws.com`;
  // AWS's wildcard TLS certificate does not match a bucket name with dots, so such a name goes in the path.
  return bucket.includes(".") ? `https://${host}/${bucket}` : `https://${bucket}.${host}`;
}

function errorOf(url: string, { status, headers }: Response, body: string, region: string) {
  const [code = ""] = textsOf(body, "Code");
  if (code === "NoSuchKey") return new LostObjectError("missing", url);
  if (status === 416) return new LostObjectError("damaged", url, "too short");
  const words = [`HTTP ${status}`, ...textsOf(body, "Code|Message")].join(", ");
  if (status === 429 || THROTTLING_CODE.test(code)) return new StoreError("throttled", url, words);
  if ((status >= 500 && status !== NOT_IMPLEMENTED) || TRANSIENT_CODES.includes(code)) {
    return new StoreError("unavailable", url, words);
  }
  const wanted = headers.get("x-amz-bucket-region") ?? textsOf(body, "Region").at(0) ?? region;
  const advice = code === "InvalidObjectState"
    ? "; thaw the repository's archived objects, and remove the bucket's rule that archives them"
    : wanted !== region
    ? `; the bucket is in ${wanted}, not in ${region}: set AWS_REGION=${wanted}`
    : "";
  const problem = code === "InvalidObjectState" ? "archived" : code === "NoSuchBucket" ? "unavailable" : "refused";
  return Object.assign(new RejectedError(problem, url, words + advice), { status, code });
}

function isTruncated(page: string): boolean {
  return textsOf(page, "IsTruncated")[0] === "true";
}

/** Returns the texts of the XML elements whose name matches `pattern`. kaas's keys never need XML unescaping. */
function textsOf(xml: string, pattern: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<(?:${pattern})>([^<]*)<`, "g")), ([, text]) => text);
}

async function identityOf(environment: Environment, { timeoutMs }: Deadline): Promise<Identity> {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN } = environment;
  const given = environment.AWS_REGION || environment.AWS_DEFAULT_REGION;
  if (accessKeyId && secretAccessKey) {
    const keys = { accessKeyId, secretAccessKey, sessionToken: AWS_SESSION_TOKEN };
    return { region: given || DEFAULT_REGION, credentials: () => Promise.resolve(keys) };
  }
  // The AWS SDK reads `process.env`, but kaas has given up Deno's permission for that. Give this thread a copy.
  Object.defineProperty(process, "env", { value: { HOME: "/", ...environment } });
  const { credentialChain, profileRegion } = await import("./aws_credentials.ts");
  const region = given || await profileRegion() || DEFAULT_REGION;
  return { region, ...credentialChain(region, timeoutMs) };
}
