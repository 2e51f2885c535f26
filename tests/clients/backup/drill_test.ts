/** The drill for a lost volume, with the very commands of its guide, of the Job, and of the restore's output. */

import assert from "node:assert/strict";
import { shellWord } from "../../../lib/base/advice.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { parseManifests } from "../../support/kubernetes/manifests.ts";
import { mayHaveOwnRoot, OwnRoot } from "../../support/processes/own_root.ts";
import { freePort } from "../../support/processes/ports.ts";
import { S3Server, s3Tool } from "../../support/processes/s3_server.ts";
import { commandsIn, sectionOf } from "../../support/source/markdown.ts";
import { readSource } from "../../support/source/source_files.ts";

const ignore = !mayHaveOwnRoot();

function printedCommands(output: string): string[] {
  return output.match(/(?<=^ {2})\S.*/gm)!;
}

/** Makes a log folder of Kafka's, whose topic `t` has one record from 1970. */
function kafkaFolder({ folder }: OwnRoot): string {
  Deno.mkdirSync(`${folder}/kafka/t-0`, { recursive: true });
  Deno.writeTextFileSync(`${folder}/kafka/meta.properties`, "broker.id=0\ncluster.id=old");
  const batch = buildBatch({ leaderEpoch: 0, timestamp: 1000, records: [{ value: "old" }] });
  Deno.writeFileSync(`${folder}/kafka/t-0/${"0".repeat(20)}.log`, batch);
  return `${folder}/kafka`;
}

Deno.test("The restore guide's commands recover old records after a volume loss, and the next backup succeeds", {
  ignore: ignore || s3Tool("weed") === null,
}, async () => {
  await using s3 = await S3Server.start();
  const address = `127.0.0.1:${freePort()}`;
  using root = new OwnRoot({ ...s3.environment, KAAS_BOOTSTRAP: address, KAFKA_LOG_RETENTION_MS: "1000" });
  const drill = commandsIn(sectionOf("docs/guides/restore-a-cluster.md", "Steps"));
  await root.run(`kaas admin import-kafka ${kafkaFolder(root)} --unclean --data /data`);
  const flags = "--set backup.url=s3://backups/kaas --set log.retention.ms=-1 --set log.retention.check.interval.ms=50";
  await root.serve(`kaas broker --data /data --listen ${address} ${flags}`, () => root.run("kaas admin backup run"));
  root.loseVolume();

  const output = await root.run(drill.join("\n").replace(/^kaas restore .*/m, "$& --yes"));
  assert.match(output, /AWS_.*users, passwords, tokens and ACLs went back/s);
  await root.serve(printedCommands(output)[0], async () => {
    await root.run("kaas admin backup run");
    assert.equal(await root.run("kaas consume t"), "old\n");
  });
});

Deno.test("After the restore Job, a cluster is still secured, and the printed login works", { ignore }, async () => {
  using root = new OwnRoot();
  const address = `127.0.0.1:${freePort(2)}`;
  const broker = `kaas broker --data /data --listen ${address} --workers 2`;
  const asAdmin = "--command-config /data/__cluster/secure/admin.properties";
  const asAlice = `--command-config ${root.folder}/alice`;
  await root.serve(`${broker} --secure --console-mode read-only --set backup.url=file:///backup`, () =>
    root.run(`
      kaas admin users create alice --produce t --consume t --client-file ${root.folder}/alice ${asAdmin}
      echo paid | kaas produce t ${asAdmin}
      kaas admin backup run ${asAdmin}`));
  root.loseVolume();

  const job = parseManifests(readSource("deploy/restore-job.yaml")).find(({ kind }) => kind === "Job");
  const output = await root.run(`kaas ${job.spec.template.spec.containers[0].args.join(" ")}`);
  assert.match(output, /console.mode=read-only/);
  const [start, setPassword, logIn] = printedCommands(output);
  const typed = (keys: string, line: string) => root.run(`printf '${keys}' | script -qec ${shellWord(line)} /dev/null`);
  await typed("edam\\nedam\\n", setPassword);
  await root.serve(start, async () => assert.match(await typed("edam\\n", logIn), /^t\b/m));
  // A later start without --secure.
  await root.serve(broker, async () => {
    assert.equal(await root.run(`kaas consume t ${asAlice}`), "paid\n");
    await assert.rejects(root.run(`kaas admin topics delete t --yes ${asAlice}`), /needs the permission Delete/);
  });
});

Deno.test(
  "A drill has a CA of its own, and the commands that it prints lead to it, while the original cluster runs",
  { ignore },
  async () => {
    using root = new OwnRoot();
    const asAdmin = "--command-config /data/__cluster/secure/admin.properties";
    const typed = (keys: string, line: string) =>
      root.run(`printf '${keys}' | script -qec ${shellWord(line)} /dev/null`);
    const original =
      `kaas broker --data /data --listen 127.0.0.1:${freePort()} --secure --set backup.url=file:///backup`;
    await root.serve(original, async () => {
      await root.run(`kaas topics create early ${asAdmin}; kaas backup run ${asAdmin}`);
      const output = await root.run(`kaas restore file:///backup --data ${root.folder}/drill --drill`);
      assert.equal(await root.run(`grep -rl 'PRIVATE KEY' ${root.folder}/drill || true`), "");
      await root.run(`kaas topics create late ${asAdmin}`);
      const [start, setPassword, logIn] = printedCommands(output);
      await typed("edam\\nedam\\n", setPassword);
      await root.serve(start, async () => {
        assert.deepEqual((await typed("edam\\n", logIn)).match(/^(early|late)\b/gm), ["early"]);
        const flags = /always add (.*)\.$/m.exec(output)![1];
        const asBefore = `${asAdmin} --username admin --login-password-file -`;
        assert.match(await root.run(`echo edam | kaas topics list ${asBefore} ${flags}`), /^early\b/m);
        // Neither cluster's clients take the other's broker for theirs.
        const [bootstrap, ca] = flags.split(/ (?=--tls-ca)/);
        await assert.rejects(root.run(`echo edam | kaas topics list ${asBefore} ${bootstrap}`), /certificate/);
        await assert.rejects(root.run(`kaas topics list ${asAdmin} ${ca}`), /certificate/);
      });
    });
  },
);

Deno.test("Admin commands with --data work on /data, directly below the root", { ignore }, async () => {
  using root = new OwnRoot();
  const onVolume = (...commands: string[]) =>
    root.run(commands.map((command) => `echo edam | kaas admin ${command} --data /data`).join("\n"));
  await onVolume(`import-kafka ${kafkaFolder(root)} --unclean`, "users create alice --password-file -", "acls list");
  await root.serve(
    "kaas broker --data /data --listen 127.0.0.1:0 --node-id 0",
    () => onVolume("cluster", "brokers", "partitions", "rebalance", "drain 0 --cancel"),
  );
  await onVolume("inspect-partition t/0", "repair --yes", "free-space");
});
