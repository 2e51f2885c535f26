/** The S3 client and servers that answer as Amazon's and others do. Each is a loopback mock. */

import assert from "node:assert/strict";
import { mapLimited } from "../../../lib/base/async/map_limited.ts";
import { s3Store } from "../../../lib/storage/remote/s3_store.ts";
import { BUCKET, S3_FAILURES, s3Error, S3Mock } from "../../support/backup/s3_mock.ts";
import { fastClock } from "../../support/backup/sites.ts";
import { SilentProxy } from "../../support/silent_proxy.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const BYTES = Uint8Array.of(1, 2, 3);

/** A bucket with the object `data/a`. */
class Setup extends AsyncDisposableStack {
  readonly folder = this.use(temporaryFolder()).path;
  readonly s3 = this.use(new S3Mock(this.folder));

  constructor() {
    super();
    Deno.mkdirSync(`${this.folder}/data`);
    Deno.writeFileSync(`${this.folder}/data/a`, BYTES);
  }

  open(variables: Record<string, string> = {}) {
    return s3Store(this.s3.url, { ...this.s3.environment, ...variables }, { clock: fastClock(5), timeoutMs: 300_000 });
  }
}

Deno.test("The S3 store outlasts throttling, and tells each failure from a missing object", async () => {
  await using setup = new Setup();
  const store = await setup.open();
  let requests = 0;
  setup.s3.intercept = () => ++requests <= 6 ? S3_FAILURES.SlowDown() : undefined;
  assert.deepEqual(await store.get("data/a"), BYTES);
  await assert.rejects(store.get("data/b"), { problem: "missing" });
  const problems = { AccessDenied: "refused", InvalidObjectState: "archived", InternalError: "unavailable" } as const;
  for (const [code, problem] of Object.entries(problems)) {
    setup.s3.intercept = ({ isListing }) => isListing ? undefined : S3_FAILURES[code as keyof typeof problems]();
    await assert.rejects(store.get("data/a"), { problem, message: new RegExp(code) });
  }
});

Deno.test("The S3 store replaces all its connections when one has gone silent", async () => {
  await using setup = new Setup();
  using proxy = new SilentProxy(Number(new URL(setup.s3.environment.AWS_ENDPOINT_URL).port));
  const store = await setup.open({ AWS_ENDPOINT_URL: `http://127.0.0.1:${proxy.port}` });
  await mapLimited(Array.from({ length: 16 }), 16, () => store.get("data/a"));
  proxy.silence();
  assert.deepEqual(await store.get("data/a"), BYTES);
});

Deno.test("The S3 store returns a range although the server sends the whole object", async () => {
  await using setup = new Setup();
  setup.s3.intercept = () => new Response(BYTES);
  assert.deepEqual(await (await setup.open()).get("data/a", { position: 1, length: 1 }), Uint8Array.of(2));
});

Deno.test("The S3 store takes Ceph's 403 for a missing object only if a listing confirms that", async () => {
  await using setup = new Setup();
  const store = await setup.open();
  setup.s3.intercept = ({ isListing }) => isListing ? undefined : s3Error(403, "AccessDenied");
  await assert.rejects(store.get("data/b"), { problem: "missing" });
  await assert.rejects(store.get("data/a"), { problem: "refused" });
  setup.s3.intercept = () => s3Error(403, "AccessDenied");
  await assert.rejects(store.get("data/b"), { problem: "refused" });
});

Deno.test("The S3 store names the bucket's region and AWS_REGION if the region is wrong", async () => {
  await using setup = new Setup();
  setup.s3.intercept = () => s3Error(301, "PermanentRedirect", "", { "x-amz-bucket-region": "eu-west-1" });
  await assert.rejects((await setup.open()).list(""), /not in us-east-1: set AWS_REGION=eu-west-1/);
});

Deno.test("The S3 store puts the bucket into the host name if the server demands that", async () => {
  await using setup = new Setup();
  const mock = new URL(setup.s3.environment.AWS_ENDPOINT_URL);
  const realFetch = globalThis.fetch;
  setup.defer(() => void (globalThis.fetch = realFetch));
  // Stands in for the name service, so that every request goes to the mock.
  globalThis.fetch = (input, init) => {
    const { host, pathname, search } = new URL(String(input));
    if (host !== `${BUCKET}.store.test`) return Promise.resolve(s3Error(403, "SecondLevelDomainForbidden"));
    return realFetch(new URL(`/${BUCKET}${pathname}${search}`, mock), init);
  };
  const store = await setup.open({ AWS_ENDPOINT_URL: "http://store.test/" });
  assert.deepEqual(await Promise.all([store.get("data/a"), store.list("data/")]), [BYTES, ["a"]]);
});

Deno.test("The S3 store uses a profile's region, and the new keys in a rotated credentials file", async () => {
  await using setup = new Setup();
  const home = setup.use(temporaryFolder()).path;
  Deno.mkdirSync(`${home}/.aws`);
  Deno.writeTextFileSync(`${home}/.aws/config`, "[profile backups]\nregion = eu-west-1\n");
  const rotate = (id: string) => {
    const keys = `[backups]\naws_access_key_id = ${id}\naws_secret_access_key = secret-${id}\n`;
    Deno.writeTextFileSync(`${home}/.aws/credentials`, keys);
    const isValid = new RegExp(`Credential=${id}/\\d+/eu-west-1/`);
    setup.s3.intercept = ({ headers }) =>
      isValid.test(headers.get("authorization")!) ? undefined : s3Error(403, "InvalidAccessKeyId");
  };
  rotate("first");
  const store = await setup.open({ HOME: home, AWS_PROFILE: "backups", AWS_ACCESS_KEY_ID: "" });
  assert.deepEqual(await store.get("data/a"), BYTES);
  rotate("second");
  assert.deepEqual(await store.get("data/a"), BYTES);
});
