/** A real kube-apiserver with an etcd of its own on loopback. Both come with the part `kube-tools`. */

import { type ChildProcess, spawn } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import process from "node:process";
import { installedFolder } from "../clients/toolchain.ts";
import { until } from "../processes/broker_process.ts";
import { freePort } from "../processes/ports.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { runTool } from "./tools.ts";

/** The administrator's bearer token. */
export const ADMIN_TOKEN = "kaas-test-admin";

/** The server keeps its state across restarts, and is stopped when the test file ends. */
export class ApiServer {
  readonly #temporary = temporaryFolder();
  readonly folder = this.#temporary.path;
  readonly port = freePort();
  readonly #etcdUrl = `http://127.0.0.1:${freePort()}`;
  readonly #etcd = this.#spawn("etcd", [
    ...["--data-dir=etcd", "--unsafe-no-fsync", `--listen-peer-urls=http://127.0.0.1:${freePort()}`],
    ...[`--listen-client-urls=${this.#etcdUrl}`, `--advertise-client-urls=${this.#etcdUrl}`],
  ]);
  #server: ChildProcess | null = null;
  #starting: Promise<void> | null = null;

  constructor() {
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    Deno.writeTextFileSync(
      `${this.folder}/accounts.key`,
      privateKey.export({ type: "pkcs1", format: "pem" }) as string,
    );
    Deno.writeTextFileSync(`${this.folder}/tokens.csv`, `${ADMIN_TOKEN},admin,admin,system:masters\n`);
    addEventListener("unload", () => {
      this.#server?.kill("SIGKILL");
      this.#etcd.kill("SIGKILL");
      this.#temporary.remove();
    });
  }

  /** Starts the server unless it runs, and resolves when it is ready. */
  start(): Promise<void> {
    return this.#starting ??= this.#start();
  }

  async #start(): Promise<void> {
    const server = this.#server = this.#spawn("kube-apiserver", [
      ...["--bind-address=127.0.0.1", `--secure-port=${this.port}`, "--cert-dir=certs"],
      ...[`--etcd-servers=${this.#etcdUrl}`, "--service-cluster-ip-range=10.0.0.0/24"],
      ...["--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount"],
      ...["--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key"],
      "--service-account-issuer=https://kubernetes.default.svc",
    ]);
    const probe = ["kubectl", `--kubeconfig=${await this.writeKubeconfig("default")}`, "get", "--raw=/readyz"];
    const isReady = async () => {
      if (server.exitCode !== null) throw new Error(await Deno.readTextFile(`${this.folder}/log`));
      await new Promise((resolve) => setTimeout(resolve, 200));
      return (await runTool(probe)).success;
    };
    await until(isReady, "the API server to be ready", 120_000);
  }

  /** Kills the server. */
  async stop(): Promise<void> {
    const server = this.#server;
    this.#server = this.#starting = null;
    server?.ref();
    if (server?.kill("SIGKILL")) await once(server, "exit");
  }

  /** Writes the administrator's kubeconfig for a namespace, and returns its path. */
  async writeKubeconfig(namespace: string): Promise<string> {
    const path = `${this.folder}/kubeconfig-${namespace}`;
    const lines = [
      "apiVersion: v1",
      "kind: Config",
      "clusters:",
      "- name: local",
      `  cluster: {server: "https://127.0.0.1:${this.port}", certificate-authority: ${this.folder}/certs/apiserver.crt}`,
      `users: [{name: admin, user: {token: ${ADMIN_TOKEN}}}]`,
      `contexts: [{name: local, context: {cluster: local, user: admin, namespace: ${namespace}}}]`,
      "current-context: local",
    ];
    await Deno.writeTextFile(path, lines.join("\n"), { mode: 0o600 });
    return path;
  }

  #spawn(program: string, args: string[]): ChildProcess {
    const log = openSync(`${this.folder}/log`, "a");
    const path = `${installedFolder("kube-tools")}/bin/${program}`;
    // etcd 3.4 runs on Arm only if asked to.
    const env = { ...Deno.env.toObject(), ETCD_UNSUPPORTED_ARCH: process.arch };
    const child = spawn(path, args, { cwd: this.folder, env, stdio: ["ignore", log, log] });
    closeSync(log);
    child.unref();
    return child;
  }
}
