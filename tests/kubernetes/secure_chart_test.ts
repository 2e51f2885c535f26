/** The chart's switch for security, with a real API server, controller and broker. */

import assert from "node:assert/strict";
import { kafkaUsers, secrets, statefulSets } from "../../lib/kubernetes/operator/shared/kinds.ts";
import { dataOf } from "../../lib/kubernetes/operator/shared/secrets.ts";
import { commandOf, deployedController } from "../support/kubernetes/installation.ts";
import { startKube } from "../support/kubernetes/kube.ts";
import { deployFolder, parseManifests, renderChart } from "../support/kubernetes/manifests.ts";
import { applyResource, conditionOf, objectWhen, says } from "../support/kubernetes/resources.ts";
import { hasKubeTools, outputOf } from "../support/kubernetes/tools.ts";
import { brokerCommand, start } from "../support/processes/broker_task.ts";
import { run } from "../support/processes/command_line.ts";
import { freePort } from "../support/processes/ports.ts";
import { temporaryFolder } from "../support/volumes/temporary_folder.ts";

const options = { ignore: !hasKubeTools() };

Deno.test("The chart grants the controller only the Secrets that its values require", options, async () => {
  const readable = async (values: object) =>
    parseManifests(await renderChart(values)).flatMap(({ rules = [] }) => rules)
      .filter(({ resources, verbs }) => resources.includes("secrets") && verbs.join() !== "create")
      .flatMap(({ resourceNames = "all" }) => resourceNames).sort().join();
  const listeners = [{ name: "a", port: 9092, authentication: { type: "scram-sha-512" } }];
  assert.doesNotMatch(await renderChart(), /\[secrets\]/);
  assert.equal(await readable({ listeners }), "all");
  assert.equal(await readable({ listeners, userSecrets: ["alice"] }), "alice");
  assert.equal(
    await readable({ secure: true }),
    "kaas-admin,kaas-broker-certificates,kaas-cluster-ca,kaas-cluster-ca-cert",
  );
});

Deno.test("secure=true adds TLS, an administrator and ACLs, and removes the chart's warning", options, async () => {
  using folder = temporaryFolder();
  const kube = await startKube("secured");
  const data = `${folder.path}/data`;
  const port = freePort();
  const install = (...flags: string[]) =>
    outputOf(kube.run(["helm", "upgrade", "--install", "kaas", `${deployFolder}/helm/kaas`, "--skip-crds", ...flags]));
  assert.match(await install(), /WARNING: this cluster is open/);
  const notes = await install("--set=secure=true");
  assert.doesNotMatch(notes, /WARNING/);
  Deno.mkdirSync(data);
  await using _controller = await deployedController(kube, "kaas", data);
  await says(kube, kafkaUsers, "kaas-admin", "Ready", "Accepted");
  const { args } = commandOf(await objectWhen(kube, statefulSets, "kaas-broker", Boolean));
  await applyResource(kube, "KafkaUser", "bob", { authentication: { type: "scram-sha-512" } });
  assert.match(
    conditionOf(await says(kube, kafkaUsers, "bob", "Ready", "SecretUnavailable"), "Ready").message,
    /userSecrets/,
  );

  Deno.writeTextFileSync(
    `${folder.path}/tls.pem`,
    atob(dataOf(await kube.api.get(secrets, "kaas-broker-certificates"))["tls.pem"]),
  );
  const settings = args.filter((one) => one.startsWith("--set=")).map((one) =>
    one.replace("/etc/kaas/certificates", folder.path)
  );
  const broker = await start(brokerCommand("--data", data, `--listen=TLS=localhost:${port}`, ...settings));
  await using stack = new AsyncDisposableStack();
  stack.adopt(broker.ended(), async (ended) => void await (broker.child.kill("SIGKILL"), ended));
  await outputOf(kube.run(["sh", "-ec", /secret\(\).*> admin.properties\)/s.exec(notes)![0]], { cwd: folder.path }));
  const as = (user: string, line: string) =>
    run([
      "admin",
      ...line.split(" "),
      "-b",
      `localhost:${port}`,
      "--command-config",
      `${folder.path}/${user}.properties`,
    ]);
  assert.equal(
    (await as("admin", `users create alice --produce greetings --client-file ${folder.path}/alice.properties`)).err,
    "",
  );
  assert.match((await as("alice", "topics list")).out, /greetings/);
  assert.match((await as("alice", "topics create other")).err, /needs the permission Create/);
});
