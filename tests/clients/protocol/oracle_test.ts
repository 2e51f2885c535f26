/** Replays the recorded scripts against kaas. See tests/oracle/README.md. */
import assert from "node:assert/strict";
import { recordingsOf, runOracle, setupNames } from "../../oracle/setups.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { brokersAreOwned } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const ignore = !brokersAreOwned || clientCommand("oracle") === null;

Deno.test("The Go tests of tests/oracle, which compares kaas with Kafka, pass", { ignore }, async () => {
  const go = new Deno.Command("go", { args: ["test", "-vet=off", "."], cwd: "tests/oracle", stdin: "null" });
  assert.equal((await go.spawn().status).code, 0);
});

for (const setup of setupNames) {
  Deno.test(`kaas gives Kafka's recorded answers: ${setup}`, { ignore }, async () => {
    assert.equal(await runOracle(setup, ["-replay", recordingsOf(setup)]), 0);
  });
}

Deno.test("A replay reports an answer that differs", { ignore }, async () => {
  using folder = temporaryFolder();
  await Deno.writeTextFile(
    `${folder.path}/wrong.txt`,
    '# that is wrong on purpose\n> Heartbeat v0 {Group: "$g"}\n< {}\n',
  );
  assert.equal(await runOracle("single", ["-replay", folder.path]), 1);
});
