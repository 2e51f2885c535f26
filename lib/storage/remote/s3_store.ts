/**
 * An object store behind the S3 API, for `s3://BUCKET/PREFIX`. It needs only PutObject, GetObject, ListObjectsV2 and
 * DeleteObject. Endpoint, region and credentials come from the variables that AWS's own tools read.
 */

import { createHash } from "node:crypto";
import process from "node:process";
import { AwsV4Signer } from "aws4fetch";
import { retry } from "../../base/async/retry.ts";
import { uncopiedBody } from "../../deno_internals/fetch_body.ts";
import { type Deadline, ignoreLost, type ObjectStore, StoreError, withDeadline } from "./object_store.ts";

type Environment = Readonly<Record<string, string>>;
type Credentials = () => Promise<{ accessKeyId: string; secretAccessKey: string; sessionToken?: string }>;

const ATTEMPTS = 4;
/**
 * How long a first attempt without a body waits for the response to begin. Each {@link LARGE_WRITE_BYTES} of body add
 * one whole request timeout, and each retry doubles the wait.
 */
const MIN_ANSWER_MS = 3000;
const LARGE_WRITE_BYTES = 1 << 20;
const PRECONDITION_FAILED = 412;
const NOT_IMPLEMENTED = 501;
const TRANSIENT_CODES = ["RequestTimeout", "BadDigest", "ConditionalRequestConflict"];
const decoder = new TextDecoder();

/** The object store has answered that the request is wrong, so it is not repeated. */
class RefusedError extends StoreError {
  status = 0;
}

export async function s3Store(url: string, environment: Environment, deadline: Deadline): Promise<ObjectStore> {
  const [bucket, ...folders] = url.slice("s3://".length).split("/");
  const prefix = folders.map((folder) => `${folder}/`).join("");
  const region = environment.AWS_REGION || environment.AWS_DEFAULT_REGION || "us-east-1";
  const base = bucketAddress(bucket, region, environment.AWS_ENDPOINT_URL_S3 || environment.AWS_ENDPOINT_URL);
  const credentials = await credentialsOf(environment, region, deadline);
  const signing = { service: "s3", region, cache: new Map() };

  function request(
    method: string,
    key: string,
    { target = escapedPath(prefix + key), headers = {}, body }: RequestParts = {},
  ) {
    const name = `${url}/${key}`;
    // Retry an unanswered small request early, so that it does not hold up incremental backups or a standby's promotion
    // for the whole timeout.
    let answerMs = MIN_ANSWER_MS + deadline.timeoutMs * (body?.length ?? 0) / LARGE_WRITE_BYTES;
    const attempt = async (signal: AbortSignal) => {
      const signer = new AwsV4Signer({ ...signing, ...await credentials(), method, url: `${base}/${target}`, headers });
      const signed = await signer.sign();
      const silence = new AbortController();
      const timer = deadline.clock.schedule(
        answerMs,
        () => silence.abort(new Error("the object store does not answer")),
      );
      answerMs *= 2;
      const response = await fetch(signed.url, {
        ...signed,
        body: body && uncopiedBody(body),
        signal: AbortSignal.any([signal, silence.signal]),
        redirect: "manual",
      }).finally(() => timer.cancel());
      const bytes = await response.bytes();
      if (response.ok) return bytes;
      const { status } = response;
      throw Object.assign(errorOf(name, status, decoder.decode(bytes)), { status });
    };
    return retry(deadline.clock, () => withDeadline(deadline, name, attempt), {
      backoff: { minMs: 200, maxMs: 2000 },
      timeoutMs: deadline.timeoutMs,
      isRetriable: (error, attempts) => attempts < ATTEMPTS && !(error instanceof RefusedError),
    });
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
      const status = error instanceof RefusedError && error.status;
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
    get: (key, range) =>
      request(
        "GET",
        key,
        range && { headers: { range: `bytes=${range.position}-${range.position + range.length - 1}` } },
      ),
    async list(folder, after = "") {
      const query = new URLSearchParams({
        "list-type": "2",
        delimiter: "/",
        "max-keys": "1000",
        prefix: prefix + folder,
        ...after && { "start-after": prefix + folder + after },
      });
      const names = new Set<string>();
      for (;;) {
        const page = decoder.decode(await request("GET", folder, { target: `?${query}` }));
        if (!page.includes("</ListBucketResult>")) {
          throw new StoreError("unavailable", url, "the response is not an object listing");
        }
        for (const key of textsOf(page, "Key|Prefix")) {
          names.add(key.slice((prefix + folder).length).replace(/\/$/, ""));
        }
        const [token] = textsOf(page, "NextContinuationToken");
        if (textsOf(page, "IsTruncated")[0] !== "true") return [...names].filter((name) => name > after).sort();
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
}

function bucketAddress(bucket: string, region: string, endpoint: string | undefined): string {
  if (endpoint) return `${endpoint.replace(/\/+$/, "")}/${bucket}`;
  const host = `s3.${region}.amazonaws.com`;
  // AWS's wildcard TLS certificate does not match a bucket name with dots, so such a name goes in the path.
  return bucket.includes(".") ? `https://${host}/${bucket}` : `https://${bucket}.${host}`;
}

function errorOf(url: string, status: number, body: string): StoreError {
  const [code] = textsOf(body, "Code");
  if (code === "NoSuchKey") return new RefusedError("missing", url);
  if (status === 416) return new RefusedError("damaged", url, "too short");
  const isTransient = (status >= 500 && status !== NOT_IMPLEMENTED) || status === 429 || TRANSIENT_CODES.includes(code);
  const detail = [`HTTP ${status}`, ...textsOf(body, "Code|Message")].join(", ");
  return new (isTransient ? StoreError : RefusedError)("unavailable", url, detail);
}

/** Returns the texts of the XML elements whose name matches `pattern`. kaas's keys never need XML unescaping. */
function textsOf(xml: string, pattern: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<(?:${pattern})>([^<]*)<`, "g")), ([, text]) => text);
}

async function credentialsOf(environment: Environment, region: string, { timeoutMs }: Deadline): Promise<Credentials> {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN } = environment;
  if (accessKeyId && secretAccessKey) {
    return () => Promise.resolve({ accessKeyId, secretAccessKey, sessionToken: AWS_SESSION_TOKEN });
  }
  // The AWS SDK reads `process.env`, but kaas has given up Deno's permission for that. Give this thread a copy.
  Object.defineProperty(process, "env", { value: { HOME: "/", ...environment } });
  return (await import("./aws_credentials.ts")).credentialChain(region, timeoutMs);
}
