/** The chart's standby: its objects, the upgrades to and from a cluster, and its command line on an old site's folder. */

import assert from "node:assert/strict";
import { denoArguments } from "../../deploy/build/deno_flags.ts";
import { startCommand } from "../support/clients/record_commands.ts";
import { startKube } from "../support/kubernetes/kube.ts";
import { deployFolder, type Manifest, renderChart, withOperatorsObjects } from "../support/kubernetes/manifests.ts";
import { hasKubeTools, outputOf } from "../support/kubernetes/tools.ts";
import { startBroker, until } from "../support/processes/broker_process.ts";
import { run } from "../support/processes/command_line.ts";
import { startController } from "../support/processes/controller_process.ts";
import { ask, healthPortOf, healthSays } from "../support/processes/health_checks.ts";
import { spawnStandby } from "../support/processes/standby_process.ts";
import { temporaryFolder } from "../support/volumes/temporary_folder.ts";

const options = { ignore: !hasKubeTools() };

/** Returns the pod and the network policy of a component. */
async function render(component: "broker" | "standby", values: Manifest) {
  const own = withOperatorsObjects(await renderChart(values)).filter(({ metadata }) =>
    metadata.name === `kaas-${component}`
  );
  const { metadata: { labels }, spec: pod } = own.find(({ spec }) => spec?.template).spec.template;
  return { labels, pod, container: pod.containers[0], policy: own.find(({ kind }) => kind === "NetworkPolicy").spec };
}

Deno.test(
  "A standby reaches the volume and the object store as the brokers do, and nothing else",
  options,
  async () => {
    const stores = {
      "s3://bucket/a/one": { url: "s3://bucket/a/", secretName: "keys", serviceAccountName: "role" },
      "file:///backup/one": { claimName: "second" },
    };
    for (const [url, backup] of Object.entries(stores)) {
      const values = { backup, broker: { podLabels: { team: "data" }, nodeSelector: { zone: "b" } } };
      const broker = await render("broker", values);
      const standby = await render("standby", { ...values, standby: { enabled: true, repository: "one" } });
      for (const name of ["serviceAccountName", "securityContext", "nodeSelector", "volumes"]) {
        assert.deepEqual(standby.pod[name], broker.pod[name], name);
      }
      // The operator also writes the defaults of the API server.
      for (const probe of ["livenessProbe", "readinessProbe"]) standby.container[probe].httpGet.scheme = "HTTP";
      standby.container.ports[0].protocol = "TCP";
      for (const name of ["envFrom", "securityContext", "volumeMounts", "livenessProbe", "readinessProbe"]) {
        assert.deepEqual(standby.container[name], broker.container[name], name);
      }
      assert.equal(standby.container.args[1], url);
      const healthPorts = broker.container.ports.filter(({ name }: Manifest) => name === "health");
      assert.deepEqual(standby.container.ports, healthPorts);
      assert.deepEqual(standby.labels, { ...broker.labels, "app.kubernetes.io/component": "standby" });
      assert.deepEqual([standby.policy.ingress, standby.policy.egress], [[], broker.policy.egress.slice(1)]);
    }
  },
);

Deno.test("Upgrades between a standby and a cluster keep the claim and the administrator", options, async () => {
  const kube = await startKube("second-site");
  const helm = (values: string) =>
    outputOf(kube.run([
      ...["helm", "upgrade", "--install", "kaas", `${deployFolder}/helm/kaas`],
      ...["--skip-crds", "--reuse-values", `--set=${values}`],
    ]));
  const workloads = () => kube.kubectl(["get", "deploy,sts,kafkacluster", "-o=jsonpath={.items[*].metadata.name}"]);
  const kept = () =>
    kube.kubectl([
      "get",
      "pvc/kaas-data",
      "kafkauser/kaas-admin",
      "-o=jsonpath={.items[*].metadata['uid','deletionTimestamp']}",
    ]);
  const notes = await helm("secure=true,backup.url=s3://bucket,standby.enabled=true");
  const before = await kept();
  assert.equal(await workloads(), "kaas-standby");
  await assert.rejects(helm("standby.enabled=false,volume.existingClaim=other"), /data is on the claim kaas-data/);
  assert.match(await helm(/helm upgrade .* --set (\S+)/.exec(notes)![1]), /Clients bootstrap from/);
  assert.equal(await workloads(), "kaas-controller kaas");
  assert.match(await helm("standby.enabled=true"), /kaas diverged/);
  assert.equal(await workloads(), "kaas-standby");
  assert.equal(await kept(), before);
});

Deno.test(
  "A standby pod with diverged records stays up to export them, and follows backups only with standby.acceptDataLoss",
  options,
  async () => {
    using folder = temporaryFolder();
    const old = `${folder.path}/old`;
    const second = `${folder.path}/second`;
    const store = `file://${folder.path}`;
    const kaas = async (...args: string[]) => assert.equal((await run(args)).code, 0, args.join(" "));
    await using stack = new AsyncDisposableStack();
    const startPod = async (acceptDataLoss: boolean) => {
      const { container } = await render("standby", {
        backup: { claimName: "b" },
        standby: { enabled: true, acceptDataLoss },
      });
      return stack.use(await spawnStandby(store, ...container.args.slice(2), `--data=${old}`));
    };
    const broker = await startBroker({ dataFolder: old, settings: { "backup.url": store, "backup.interval.ms": "0" } });
    stack.defer(() => broker.stop());
    await kaas("admin", "topics", "create", "t", "-b", broker.bootstrap);
    await kaas("admin", "backup", "run", "-b", broker.bootstrap);
    await startCommand(broker.bootstrap, "produce t", ["late\n"]).output();
    await broker.terminate();
    await kaas("standby", store, "--once", "--data", second);
    await kaas("promote", "--data", second, "--wait=1ms", "--yes");

    const controller = await startController(old, ["--set=broker.session.timeout.ms=8000"]);
    stack.defer(async () => void await controller.end());
    await until(controller.isActive, "the controller to take over");
    assert.match(
      (await run(["standby", store, "--once", "--accept-data-loss", "--data", old])).err,
      /a controller is running/,
    );
    await controller.end();

    const held = await startPod(false);
    await healthSays(held, "/healthz", /has 1 record/);
    const probes = await Promise.all(["/livez", "/readyz"].map((path) => ask(healthPortOf(held), path)));
    assert.deepEqual(probes.map((answer) => answer?.status), [200, 503]);
    const args = denoArguments("diverged", "--data", old, "--export", "-");
    const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
    assert.equal(JSON.parse(new TextDecoder().decode(stdout)).value, "late");

    const following = await startPod(true);
    await until(async () => (await ask(healthPortOf(following), "/readyz"))?.status === 200, "the first copy");
  },
);
