/** The Maven artifact passes checkstyle, the tests of its example service, and those of the adapter. */

import assert from "node:assert/strict";
import { MavenArtifact, SHORT_LIVED_JVM } from "../../support/processes/maven_artifact.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";

const TEST = `"-DargLine=${SHORT_LIVED_JVM}" test checkstyle:check`;
const PASSED = /Tests run: [1-9]\d*, Failures: 0, Errors: 0/;

Deno.test("The Maven artifact", { ignore: !isAvailable("mvn", succeeds("mvn", "-v")) }, async (t) => {
  using artifact = new MavenArtifact();
  await artifact.build();

  await t.step("passes checkstyle", async () => {
    assert.match(await artifact.project("deploy/java/library")("checkstyle:check"), /You have 0 Checkstyle violations/);
  });
  await t.step("tests the example service, and finds its planted bug", async () => {
    assert.match(await artifact.project("deploy/java/example")(TEST), PASSED);
  });
  await t.step("works with plain JUnit, in parallel, with Streams and with Spring", async () => {
    assert.match(await artifact.project("deploy/java/tests")(TEST), PASSED);
  });
});
