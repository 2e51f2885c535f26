/**
 * The Dockerfile, the compose file and the systemd unit, run by podman, Docker Compose and systemd.
 * Containers have their own storage, and a network namespace without a route out.
 */

import assert from "node:assert/strict";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { until } from "../../support/processes/broker_process.ts";
import { compilingDeno } from "../../support/processes/executable.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { commandsIn, sectionOf } from "../../support/source/markdown.ts";
import { readSource } from "../../support/source/source_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { output } from "../nodes/lab/kube_lab.ts";

const PACKAGES = ["podman", "runc", "netavark", "aardvark-dns", "iptables", "iproute2", "debootstrap", "kcat"];
/** A busy machine makes the volume slow. */
const SERVING = /The cluster is (healthy|degraded)/;

const [readmeBuild, readmeRun, ...untested] = commandsIn(sectionOf("README.md", "The container"));
assert.deepEqual(untested, []);

function canRun(): boolean {
  const hasAll = Deno.uid() === 0 && succeeds("dpkg", "--status", ...PACKAGES) && succeeds("npm", "--version");
  return isAvailable(`root, npm, and Debian's ${PACKAGES.join(", ")}, for containers,`, hasAll) &&
    installedFolder("deploy-tools") !== null && canCompile();
}

function canCompile(): boolean {
  const trial = `cd $(mktemp -d); trap 'rm -r "$PWD"' EXIT; touch empty.js; "$0" compile empty.js`;
  return isAvailable("the runtime of deno compile (DENO and DENORT_BIN)", succeeds("sh", "-ec", trial, compilingDeno));
}

/** Runs when its standard input ends. $0 is the network namespace, in which podman's service runs, and $1 the folder. */
const TAKE_DOWN = `cat
  nsenter --net="/run/netns/$0" podman rm --all --force --time=0
  ip netns pids "$0" | xargs -r kill -KILL
  ip netns delete "$0"
  umount "$1/storage/overlay"
  rm -rf "$1"`;

/** Taken down on disposal, or when this process dies. */
class Podman implements AsyncDisposable {
  readonly folder = temporaryFolder().path;
  readonly #namespace = `kaas-containers-${Deno.pid}`;
  readonly #environment = [
    `CONTAINERS_CONF=${this.folder}/containers.conf`,
    `CONTAINERS_STORAGE_CONF=${this.folder}/storage.conf`,
    `DOCKER_HOST=unix://${this.folder}/socket`,
    // The test runner's signals must not reach the containers' monitors.
    "KAAS_TEST_JOB=",
  ];
  readonly #inside = [...this.#environment, "nsenter", `--net=/run/netns/${this.#namespace}`];
  readonly #reaper = new Deno.Command("env", {
    args: [...this.#environment, "setsid", "sh", "-c", TAKE_DOWN, this.#namespace, this.folder],
    stdin: "piped",
    stdout: "null",
  }).spawn();

  async start(): Promise<void> {
    const { folder } = this;
    Deno.writeTextFileSync(
      `${folder}/storage.conf`,
      `storage = { driver = "overlay", graphroot = "${folder}/storage", runroot = "${folder}/run" }`,
    );
    // The default limits of podman can exceed those of the test. Its default runtime, crun, refuses hybrid cgroups.
    Deno.writeTextFileSync(
      `${folder}/containers.conf`,
      `containers = { default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"] }
      engine = { runtime = "runc", cgroup_manager = "cgroupfs", events_logger = "file", tmp_dir = "${folder}/tmp" }
      network = { network_backend = "netavark", network_config_dir = "${folder}/networks" }`,
    );
    await output("ip", "netns", "add", this.#namespace);
    await this.run("ip link set lo up && podman info");
    const args = [...this.#inside, "podman", "system", "service", "--time=0", `unix://${folder}/socket`];
    new Deno.Command("env", { args, stdout: "null", stderr: "null" }).spawn();
  }

  /** Builds the image `kaas`, on this machine's network, since that downloads packages. */
  async build(): Promise<void> {
    const build = readmeBuild.replace("docker build", "podman build --network=host --pull=never --layers=false");
    const script = `tests/labs/containers/base-images; ${build}`;
    await output("env", ...this.#environment, "sh", "-ec", script);
  }

  /** Runs a shell script where the containers' ports are published, and returns its output. @throws if it fails */
  run(script: string, ...args: string[]): Promise<string> {
    return output("env", ...this.#inside, "timeout", "300", "sh", "-ec", script, "-", ...args);
  }

  /** Repeats a script until its output matches. */
  async until(script: string, wanted: RegExp): Promise<void> {
    let latest = "";
    const matches = async () => wanted.test(latest = await this.run(script).catch(String));
    await until(matches, script, 120_000).catch(() => assert.match(latest, wanted));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reaper.stdin.close();
    await this.#reaper.status;
  }
}

async function runsImage(podman: Podman): Promise<void> {
  await podman.run(readmeRun.replace("docker run", "podman run --detach --name=single"));
  await podman.until("podman exec single kaas health", SERVING);
  assert.equal(await podman.run("echo one | kcat -Pb 127.0.0.1 -t orders; kcat -Ceb 127.0.0.1 -t orders"), "one");
  assert.equal(await podman.run("podman stop --time=120 single >&2; podman wait single"), "0");
}

async function runsCompose(podman: Podman): Promise<void> {
  const names = ["kaas-0", "kaas-1", "kaas-2"];
  // A container cannot get higher limits than the test has.
  const nofile = Math.min(65_536, Number(await podman.run("ulimit -Hn")));
  const services = Object.fromEntries(
    names.map((name) => [name, { image: "localhost/kaas", ulimits: { nofile, nproc: 4096 } }]),
  );
  const override = `${podman.folder}/override.json`;
  Deno.writeTextFileSync(override, JSON.stringify({ services }));
  const compose = `${installedFolder("deploy-tools")}/bin/docker-compose -f deploy/compose.yaml -f ${override}`;
  const up = async () => {
    await podman.run(`${compose} up --detach --no-build --pull=never`);
    await podman.until("kcat -Lb 127.0.0.1", /3 brokers/);
    for (const name of names) await podman.until(`${compose} exec -T ${name} kaas health`, SERVING);
  };
  await up();
  await podman.run("podman healthcheck run kaas-kaas-0-1");
  await podman.run(`${compose} exec -T kaas-1 kaas topics create orders --partitions 3`);
  await podman.run("for p in 0 1 2; do echo $p | kcat -Pb 127.0.0.1 -t orders -p $p; done");
  await podman.run(`${compose} down`);
  await up();
  assert.equal(await podman.run("kcat -Ceb 127.0.0.1 -t orders | sort"), "0\n1\n2");
  await podman.run(`${compose} down`);
}

async function runsUnit(podman: Podman): Promise<void> {
  // Without SYS_ADMIN, systemd would skip the unit's mounts.
  await podman.run(`
    podman run --detach --name=machine --systemd=always --cap-add=SYS_ADMIN debian:bookworm-slim /lib/systemd/systemd
    podman cp $(podman create kaas):/usr/local/bin/kaas machine:/
    podman cp deploy machine:/`);
  const run = (script: string) => podman.run('podman exec machine sh -ec "$1"', script);
  await podman.until("podman exec machine systemctl is-system-running", /^(running|degraded)$/m);
  const guide = commandsIn(readSource("docs/guides/install-on-servers.md"));
  await run(guide.filter((command) => command !== "deno task compile").join("\n"));
  assert.equal(await run("stat -c %a /etc/kaas/environment"), "600");
  await run("kaas topics create orders; echo one | kaas produce orders");
  assert.match(await run("cat /proc/$(systemctl show --value -p MainPID kaas)/mountinfo"), / \/ \/ ro,/);

  await run("systemctl kill --signal=KILL kaas");
  await podman.until("podman exec machine systemctl show -p NRestarts kaas", /NRestarts=1/);
  await podman.until("podman exec machine kaas topics list", /orders/);

  await run("echo KAAS_NUM_PARTITIONS=many >> /etc/kaas/environment; systemctl restart kaas");
  await podman.until("podman exec machine systemctl show -p ActiveState kaas", /ActiveState=failed/);
}

Deno.test("The Dockerfile builds", { ignore: !canRun() }, async (test) => {
  await using podman = new Podman();
  await podman.start();
  await podman.build();
  await test.step("its image serves Produce and Fetch, and exits with 0 when the container is stopped", () =>
    runsImage(podman));
  await test.step("the compose file's three brokers keep their records after down and up", () => runsCompose(podman));
  await test.step("the systemd unit restarts after SIGKILL, but not after an invalid setting", () => runsUnit(podman));
});
