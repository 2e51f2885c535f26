/** Kubernetes with real nodes, and kaas on it; see README.md. */

import { fileURLToPath } from "node:url";
import { runtimeFlags } from "../../../../deploy/build/bundle.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../../support/processes/programs.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { outputOf } from "../../nfs/lab/lab.ts";

const script = fileURLToPath(new URL("kube-lab", import.meta.url));

/** How long to wait for what must happen. The lab shares the cores with other tests. */
export const TIMEOUT_MS = 600_000;
export const BOOTSTRAP = "kaas-bootstrap.kaas.svc:9092";
/** Cordoned and never made to fail, so that clients outlive all faults. */
const CLIENT_NODE = "n4";

export function canRunLab(): boolean {
  const hasTools = succeeds(
    "sh",
    "-c",
    "command -v apt-get && command -v micromamba && grep :memory: /proc/self/cgroup",
  );
  return isAvailable("root on Debian with cgroup v1 and micromamba, for the node lab,", Deno.uid() === 0 && hasTools);
}

/** Three nodes for pods. Taken down on disposal, or when this process dies. */
export class KubeLab implements AsyncDisposable {
  readonly #name = crypto.randomUUID().slice(0, 6);
  /** The test runner's signals must not reach the lab's processes. */
  readonly #command = ["env", `KUBE_LAB=${this.#name}`, "KAAS_TEST_JOB=", script];
  readonly #reaper = new Deno.Command("setsid", {
    args: ["sh", "-c", 'cat; "$@" down', "-", ...this.#command],
    env: { KAAS_TEST_JOB: "" },
    stdin: "piped",
  }).spawn();
  readonly folder = `/var/tmp/kube-${this.#name}`;
  /** Prefixes of commands: for clients inside the Kubernetes network, and for those that reach only the nodes. */
  readonly inside = this.on(CLIENT_NODE);
  readonly outside = [...this.#command, "exec"];

  async up(): Promise<void> {
    await this.run("up", "4");
    await this.kubectl("cordon", CLIENT_NODE);
  }

  /** Gives CoreDNS a cache of 30 s, until the result is disposed of. */
  cacheDns(): Disposable {
    const path = `${this.folder}/Corefile`;
    const corefile = Deno.readTextFileSync(path);
    Deno.writeTextFileSync(path, corefile.replace("reload", "cache 30\nreload"));
    return { [Symbol.dispose]: () => Deno.writeTextFileSync(path, corefile) };
  }

  /** Returns the prefix of a command that runs on a node. */
  on(node: string): string[] {
    return [...this.#command, "run", node];
  }

  /** Runs a command of `kube-lab`, and returns its output. @throws if it fails */
  run(...args: string[]): Promise<string> {
    return output(...this.#command, ...args);
  }

  kubectl(...args: string[]): Promise<string> {
    return this.run("exec", "kubectl", "--namespace=kaas", ...args);
  }

  helm(...args: string[]): Promise<string> {
    return this.run("exec", "helm", "--namespace=kaas", ...args);
  }

  /** Creates or changes an object. */
  async apply(object: object): Promise<void> {
    const path = `${this.folder}/object.json`;
    Deno.writeTextFileSync(path, JSON.stringify(object));
    await this.kubectl("apply", "-f", path);
  }

  /** Returns a value of a Secret, once that exists. */
  async secret(name: string, key: string): Promise<string> {
    await this.kubectl("wait", "--for=create", `secret/${name}`, `--timeout=${TIMEOUT_MS}ms`);
    return await this.kubectl("get", `secret/${name}`, `--output=go-template={{index .data "${key}" | base64decode}}`);
  }

  /** Runs `kaas` in the container of a broker. */
  kaas(command: string, broker = 0): Promise<string> {
    return this.kubectl("exec", `kaas-broker-${broker}`, "--container=broker", "--", "kaas", ...command.split(" "));
  }

  /** Loads an image without a shell, with this Deno and the bundle of kaas. `deno compile` would need a download. */
  async loadImage(): Promise<void> {
    const work = temporaryFolder({ dir: this.folder }).path;
    const bundling = `import { bundle } from "./deploy/build/bundle.ts"; await bundle("${work}/dist")`;
    await output(Deno.execPath(), "eval", bundling);
    const words = ["deno", "run", ...runtimeFlags, "/usr/local/bin/dist/main.js"].map((word) => `"${word}"`);
    const launcher = fileURLToPath(new URL("launcher.c", import.meta.url));
    await output("cc", `-DCOMMAND=${words}`, "-o", `${work}/kaas`, launcher);
    await this.run("image", "kaas:lab", `${work}/kaas`, Deno.execPath(), `${work}/dist`);
  }

  /** Installs or upgrades the chart, and lets Helm wait. @throws with Helm's message */
  async install(values: { broker?: object; [name: string]: unknown }): Promise<void> {
    const path = `${this.folder}/values.json`;
    const broker = { checkVolume: false, resources: { requests: { cpu: "100m" } }, ...values.broker };
    Deno.writeTextFileSync(path, JSON.stringify({ image: { tag: "lab" }, ...values, broker }));
    const flags = ["--install", "--create-namespace", "--wait", `--timeout=${TIMEOUT_MS}ms`, `--values=${path}`];
    await this.helm("upgrade", "kaas", "deploy/helm/kaas", ...flags);
  }

  /** Deletes the namespace, and empties the volume of the brokers. Does nothing in a new lab. */
  async uninstall(): Promise<void> {
    const volume = await this.kubectl(
      "get",
      "pvc/kaas-data",
      "--ignore-not-found",
      "--output=jsonpath={.spec.volumeName}",
    );
    if (volume === "") return;
    await this.kubectl("delete", "namespace/kaas", `persistentvolume/${volume}`);
    await Deno.remove(`${this.folder}/volumes/${volume}`, { recursive: true });
  }

  async restartBrokers(): Promise<void> {
    await this.kubectl("rollout", "restart", "statefulset/kaas-broker");
    await this.kubectl("rollout", "status", "statefulset/kaas-broker", `--timeout=${TIMEOUT_MS}ms`);
  }

  nodeOf(broker: number): Promise<string> {
    return this.kubectl("get", `pod/kaas-broker-${broker}`, "--output=jsonpath={.spec.nodeName}");
  }

  /** Waits until brokers 0, 1 and 2 lead so many partitions of a topic, by the assignment on the volume. */
  async untilLed(topic: string, counts: readonly number[]): Promise<void> {
    const volume = await this.kubectl("get", "pvc/kaas-data", "--output=jsonpath={.spec.volumeName}");
    const isSo = () => {
      const text = Deno.readTextFileSync(`${this.folder}/volumes/${volume}/__cluster/assignment.json`);
      const entries: { topic: string; broker: string }[] = JSON.parse(text).partitions;
      return counts.every((count, id) =>
        entries.filter((one) => one.topic === topic && one.broker === `kaas-${id}`).length === count
      );
    };
    await until(isSo, `${topic} to be led ${counts.join("/")}`, TIMEOUT_MS);
  }

  /** Sends SIGKILL to a broker's container. */
  async killContainer(broker: number): Promise<void> {
    const path = "--output=jsonpath={.status.containerStatuses[0].containerID}";
    const id = (await this.kubectl("get", `pod/kaas-broker-${broker}`, path)).replace("containerd://", "");
    await this.run(
      "run",
      await this.nodeOf(broker),
      "ctr",
      "--namespace=k8s.io",
      "tasks",
      "kill",
      "--signal=SIGKILL",
      id,
    );
  }

  /** Returns what tells why a test has failed. */
  async describe(): Promise<string> {
    const logs = [
      "logs",
      "--selector=kaas.dev/cluster",
      "--all-containers",
      "--prefix",
      "--tail=40",
      "--ignore-errors",
    ];
    const commands = [["get", "pods,kafkaclusters", "--output=wide"], ["events", "--types=Warning"], logs];
    return (await Array.fromAsync(commands, (args) => this.kubectl(...args).catch(String))).join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reaper.stdin.close();
    await this.#reaper.status;
  }
}

/** Runs a program, and returns its output. @throws if it fails */
export function output(...[program, ...args]: string[]): Promise<string> {
  return outputOf(new Deno.Command(program, { args, stdin: "null", stdout: "piped", stderr: "piped" }).spawn());
}
