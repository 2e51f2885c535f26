/** An object store that refuses, throttles or has archived intact objects. No command takes that for damage. */

import assert from "node:assert/strict";
import { S3_FAILURES, S3Mock, type S3Request } from "../../support/backup/s3_mock.ts";
import { Sites, textOf } from "../../support/backup/sites.ts";
import { archived, follow, pathsIn, tiered, untilLocalFrom, write } from "../../support/backup/support.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";

/** A stopped cluster's repository, served over S3. Topic `t` has "ab" in a base backup, and "c" after it. */
class Bucket extends Sites {
  readonly s3 = this.use(new S3Mock(this.store.path));
  /** Has "a" only. */
  readonly laggingStandby = this.folder();

  async fill({ bytes = 1, configs = {} } = {}): Promise<this> {
    const site = await this.serve(undefined, { "remote.log.manager.task.interval.ms": 50 });
    await site.createTopic("t", configs);
    await write(site, "t", "a", bytes);
    await archived(site);
    await follow(`${this.s3.url} --data ${this.laggingStandby}`, this.s3);
    await write(site, "t", "b", bytes);
    await admin("backup run", site);
    if (configs === tiered) {
      await untilLocalFrom(site, "t", 1);
      await admin("backup run", site);
    }
    await write(site, "t", "c");
    await archived(site);
    await site.stop();
    return this;
  }

  async assertEndsWith(words: RegExp, command: string): Promise<void> {
    const { code, out, err } = await tryAdmin(command, this.s3);
    assert.equal(code, 1, `${command}: ${out}`);
    assert.match(err, words, command);
    assert.doesNotMatch(out + err, /damaged|missing|lost|accept-data-loss/, command);
  }

  /** Returns the keys of the objects that hold only records. */
  largeKeys(): string[] {
    const paths = this.objects(/\/data\//).filter((path) => Deno.statSync(path).size >= LARGE_BYTES);
    return paths.map((path) => path.slice(this.store.path.length + 1));
  }
}

/** A segment with such a record gets an object of its own. */
const LARGE_BYTES = 900_000;

const reads = (folder: string) => ({ method, isListing, key }: S3Request) =>
  method === "GET" && !isListing && key.includes(`/${folder}/`);

Deno.test("restore --accept-data-loss waits out throttling, and brings back every record", async () => {
  await using bucket = await new Bucket().fill();
  const refusals = new Map<string, number>();
  const last = bucket.objects(/\/increments\//).at(-1)!;
  bucket.s3.intercept = (request) => {
    if (!reads("increments")(request) || !last.endsWith(request.key)) return;
    refusals.set(request.key, (refusals.get(request.key) ?? 0) + 1);
    if (refusals.get(request.key)! <= 9) return S3_FAILURES.SlowDown();
  };
  const { lacks } = await admin(
    `restore ${bucket.s3.url} --data ${bucket.folder()} --drill --accept-data-loss`,
    bucket.s3,
  );
  assert.deepEqual(lacks, { gaps: [], lostJournals: [] });
  assert.ok([...refusals.values()][0] > 9);
});

Deno.test("A read that is refused or throttled ends each command with the server's words, whatever the flags", async () => {
  await using bucket = await new Bucket().fill();
  const { s3 } = bucket;
  for (const folder of ["backups", "data", "increments", "promotions"]) {
    s3.intercept = (request) => reads(folder)(request) ? S3_FAILURES.AccessDenied() : undefined;
    for (
      const command of [
        `restore ${s3.url} --data ${bucket.folder()} --drill`,
        `restore ${s3.url} --data ${bucket.folder()} --wait 1ms --yes --accept-data-loss`,
        `promote --data ${bucket.laggingStandby} --wait 1ms --yes --accept-data-loss`,
        `standby ${s3.url} --data ${bucket.folder()} --once`,
        `backup status ${s3.url}`,
        `backup verify ${s3.url}`,
      ]
    ) await bucket.assertEndsWith(/is refused: HTTP 403, AccessDenied, .*kms:Decrypt/, command);
  }
  const promote = `promote --data ${bucket.laggingStandby} --wait 1ms --yes --accept-data-loss`;
  s3.intercept = S3_FAILURES.SlowDown;
  await bucket.assertEndsWith(/is throttled: HTTP 503, SlowDown/, `${promote} --timeout 3s`);
  s3.intercept = ({ method }) => method === "PUT" ? S3_FAILURES.SlowDown() : undefined;
  await bucket.assertEndsWith(/is throttled: HTTP 503, SlowDown/, `${promote} --timeout 3s`);
  s3.intercept = (request) => reads("promotions")(request) ? S3_FAILURES.InternalError() : undefined;
  await bucket.assertEndsWith(/HTTP 500, InternalError/, promote);

  s3.intercept = () => {};
  await admin(promote, s3);
  assert.deepEqual(pathsIn(bucket.laggingStandby, /standby.json$/), []);
  assert.equal(await textOf(await bucket.restored()), "abc");
});

Deno.test("Archived objects are reported as such, also beyond the sample, until they are thawed", async () => {
  await using bucket = await new Bucket().fill({ bytes: LARGE_BYTES });
  const { s3 } = bucket;
  const keys = bucket.largeKeys();
  assert.notDeepEqual(keys, []);
  s3.isArchived = (key) => keys.includes(key);
  const commands = () => [
    `backup status ${s3.url}`,
    `backup verify ${s3.url}`,
    `restore ${s3.url} --data ${bucket.folder()} --drill`,
    `restore ${s3.url} --data ${bucket.folder()} --drill --accept-data-loss`,
  ];
  for (const command of commands()) await bucket.assertEndsWith(/is archived: .*InvalidObjectState.*thaw/, command);
  s3.isThawed = true;
  for (const command of commands()) await admin(command, s3);
});
