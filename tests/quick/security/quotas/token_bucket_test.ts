import assert from "node:assert/strict";
import { TokenBucket, waitMs } from "../../../../lib/security/quotas/token_bucket.ts";

const terms = { rate: 10, burstSeconds: 2 };

Deno.test("TokenBucket starts full, can go negative, and refills at its rate up to its burst size", () => {
  const bucket = new TokenBucket(0);
  assert.equal(bucket.level(terms, 0), 20);
  assert.equal(bucket.take(20, terms, 0), 0);
  assert.equal(bucket.take(5, terms, 0), 500);
  assert.equal(bucket.debtMs(terms, 300), 200);
  assert.equal(bucket.debtMs(terms, 500), 0);
  assert.equal(bucket.level(terms, 1500), 10);
  assert.equal(bucket.isFull(terms, 1500), false);
  assert.equal(bucket.isFull(terms, 100_000), true);
  assert.equal(bucket.level(terms, 100_000), 20);
});

Deno.test("TokenBucket applies the rate and burst size passed to each call", () => {
  const bucket = new TokenBucket(0);
  bucket.take(30, terms, 0);
  assert.equal(bucket.debtMs({ rate: 100, burstSeconds: 2 }, 0), 100);
  assert.equal(bucket.level({ rate: 1, burstSeconds: 1 }, 1_000_000), 1);
});

Deno.test("TokenBucket does not refill when time goes backwards", () => {
  const bucket = new TokenBucket(1000);
  bucket.take(20, terms, 1000);
  assert.equal(bucket.level(terms, 500), 0);
});

Deno.test("waitMs() rounds a throttle time up, and clamps it to a non-negative int32", () => {
  assert.equal(waitMs(0, 5), 0);
  assert.equal(waitMs(-3, 5), 0);
  assert.equal(waitMs(0.001, 5), 1);
  assert.equal(waitMs(1e18, 1e-3), 0x7fff_ffff);
});
