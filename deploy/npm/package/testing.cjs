// kaas/testing; see testing.d.cts. It is CommonJS because every test runner can load that, and uses no timers because
// tests fake them.

const { rmSync } = require("node:fs");
const process = require("node:process");
const { createInterface } = require("node:readline");
const { spawnKaas } = require("./runtime.cjs");

const whole = (params) => params;
// Test runners pass their context to a hook, as in `afterEach(kaas.reset)`.
const none = () => ({});
const ofBroker = (broker) => ({ broker });
const ofPartition = (topic, partition, to) => ({ topic, partition, to });
/** For each call of `kaas test-broker`, how arguments become its parameters. */
const METHODS = {
  reset: none,
  keep: none,
  createTopic: whole,
  addFault: whole,
  clearFaults: none,
  refuseWrites: whole,
  acceptWrites: none,
  dropConnections: none,
  leaderOf: ofPartition,
  movePartition: ofPartition,
  stopBroker: ofBroker,
  crashBroker: ofBroker,
  startBroker: ofBroker,
  advanceClock: (ms) => ({ ms }),
};
const MAX_LOG_LENGTH = 1 << 20;

/** The process that runs the brokers. */
class ClusterProcess {
  dataFolder = "";
  log = "";
  // Windows would kill an attached process together with the tests, before that process has removed its folder.
  #child = spawnKaas(["test-broker", "--verbose"], {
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
      // A process that was killed has left its folder.
      if (this.dataFolder) rmSync(this.dataFolder, { recursive: true, force: true, maxRetries: 5 });
    });
  }

  async call(method, params) {
    if (this.#isStopped) throw new Error("kaas: stopped");
    const id = this.#nextId++;
    const { result, error } = await new Promise((resolve) => {
      this.#child.stdin.write(`${JSON.stringify({ id, method, params })}\n`);
      this.#calls.set(id, resolve);
      this.#holdWhileAwaited();
    });
    if (error !== undefined) throw new Error(`kaas: ${error}`);
    return result ?? undefined;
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
    const started = await cluster.call("start", options);
    cluster.dataFolder = started.dataFolder;
    const methods = Object.entries(METHODS).map(([method, paramsOf]) => [
      method,
      (...args) => cluster.call(method, paramsOf(...args)),
    ]);
    return {
      ...started,
      ...Object.fromEntries(methods),
      logs: () => cluster.log,
      stop,
      [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]: stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
};
