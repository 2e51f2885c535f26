import assert from "node:assert/strict";
import { listedPatterns, matches, withKnownReason } from "../../labs/suites/apache_kafka/not_applicable.ts";
import { COMMITTED_RESULTS, readResults } from "../../labs/suites/apache_kafka/results.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";

const results = readResults(`${repositoryFolder}${COMMITTED_RESULTS}`);

Deno.test("The published results of Apache Kafka's tests have no failure, and agree with not_applicable.ts", () => {
  assert.deepEqual(results.filter(({ outcome }) => outcome === "failed"), []);
  assert.deepEqual(results.map(withKnownReason), results);
  for (const result of results.filter(({ outcome }) => outcome === "difference")) {
    assert.deepEqual(withKnownReason({ ...result, outcome: "failed" }), result);
  }
});

Deno.test("Each entry of not_applicable.ts names a test of Apache Kafka", () => {
  assert.deepEqual(listedPatterns.filter((pattern) => !results.some(({ test }) => matches(pattern, test))), []);
});
