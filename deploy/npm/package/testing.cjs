// kaas/testing; see testing.d.cts. It is CommonJS because every test runner can load that, and uses no timers because
// tests fake them.

const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const process = require("node:process");
const { createInterface } = require("node:readline");
const { spawnDeno } = require("./runtime.cjs");

const METHODS = ["createTopic", "refuseWrites", "acceptWrites", "dropConnections", "movePartition", "advanceClock"];
const MAX_LOG_LENGTH = 1 << 20;

/** The process that runs the brokers. */
class ClusterProcess {
  dataFolder = mkdtempSync(join(tmpdir(), "kaas-"));
  log = "";
  // Windows would kill an attached process together with the tests, before that process has removed its folder.
  #child = spawnDeno("testing/serve.js", [this.dataFolder], {
    stdio: "pipe",
    windowsHide: true,
    detached: process.platform === "win32",
  });
  #calls = new Map();
  #nextId = 0;
  #isStopped = false;
  #ended;

  constructor() {
    const child = this.#child;
    const note = (text) => this.log = (this.log + text).slice(-MAX_LOG_LENGTH);
    child.stderr.setEncoding("utf8").on("data", note);
    child.on("error", note);
    child.stdin.on("error", note);
    createInterface({ input: child.stdout }).on("line", (line) => this.#settle(JSON.parse(line)));
    this.#ended = new Promise((resolve) => child.on("close", resolve)).then(() => {
      const error = this.#isStopped ? "stopped" : `ended unexpectedly:\n${this.log}`;
      this.#isStopped = true;
      for (const id of this.#calls.keys()) this.#settle({ id, error });
      rmSync(this.dataFolder, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  async call(method, args) {
    if (this.#isStopped) throw new Error("kaas: stopped");
    const id = this.#nextId++;
    const { result, error } = await new Promise((resolve) => {
      this.#child.stdin.write(`${JSON.stringify({ id, method, args })}\n`);
      this.#calls.set(id, resolve);
      this.#holdWhileAwaited();
    });
    if (error !== undefined) throw new Error(`kaas: ${error}`);
    return result;
  }

  stop() {
    if (!this.#isStopped) {
      this.#isStopped = true;
      this.#holdWhileAwaited();
      this.#child.stdin.end();
    }
    return this.#ended;
  }

  #settle(reply) {
    this.#calls.get(reply.id)?.(reply);
    this.#calls.delete(reply.id);
    this.#holdWhileAwaited();
  }

  /** Keeps the test's process alive only while it waits for this one. */
  #holdWhileAwaited() {
    const method = this.#isStopped || this.#calls.size > 0 ? "ref" : "unref";
    for (const handle of [this.#child, ...this.#child.stdio]) handle[method]?.();
  }
}

exports.startKaas = async function startKaas({ signal, ...options } = {}) {
  signal?.throwIfAborted();
  const cluster = new ClusterProcess();
  const stop = () => {
    signal?.removeEventListener("abort", stop);
    return cluster.stop();
  };
  signal?.addEventListener("abort", stop);
  try {
    const { brokers, registryUrl } = await cluster.call("start", [options]);
    return {
      brokers,
      bootstrap: brokers.join(),
      registryUrl,
      dataFolder: cluster.dataFolder,
      ...Object.fromEntries(METHODS.map((method) => [method, (...args) => cluster.call(method, args)])),
      logs: () => cluster.log,
      stop,
      [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]: stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
};
