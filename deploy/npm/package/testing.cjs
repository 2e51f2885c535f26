// kaas/testing; see testing.d.cts. It is CommonJS because every test runner can load that, and uses no timers because
// tests fake them.

const { Buffer } = require("node:buffer");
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
  clear: none,
  reset: none,
  keep: none,
  createTopic: whole,
  produce: (topic, records) => ({ topic, records }),
  waitForAssignment: whole,
  waitUntilIdle: whole,
  addFault: whole,
  clearFaults: none,
  checkFaults: none,
  hold: whole,
  waitForHold: (hold, options) => ({ hold, ...options }),
  release: (hold) => ({ hold }),
  evict: (group, member) => ({ group, member }),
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

/** A replacer for `JSON.stringify`, whose `value` has already been through a Buffer's `toJSON`. */
function markBytes(name, value) {
  if (!ArrayBuffer.isView(this[name])) return value;
  const { buffer, byteOffset, byteLength } = this[name];
  return { base64: Buffer.from(buffer, byteOffset, byteLength).toString("base64") };
}

const bytesOf = (base64) => base64 === null ? null : Buffer.from(base64, "base64");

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
      this.#child.stdin.write(`${JSON.stringify({ id, method, params }, markBytes)}\n`);
      this.#calls.set(id, resolve);
      this.#holdWhileAwaited();
    });
    if (error !== undefined) throw new Error(`kaas: ${error}`);
    return result ?? undefined;
  }

  /** Rejects if a fault has never fired, but only the first time. */
  async stop() {
    if (this.#isStopped) return this.#ended;
    const stopping = this.call("stop", {});
    this.#isStopped = true;
    await stopping.finally(() => this.close());
  }

  close() {
    this.#isStopped = true;
    this.#holdWhileAwaited();
    this.#child.stdin.end();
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

async function records(cluster, topic, options) {
  const found = await cluster.call("records", { topic, ...options });
  return found.map((one) => ({ ...one, keyBytes: bytesOf(one.keyBytes), valueBytes: bytesOf(one.valueBytes) }));
}

async function eachFailure(cluster, body) {
  await cluster.call("beginSearch", {});
  do {
    try {
      await body();
    } catch (cause) {
      throw new Error(await cluster.call("endSearch", { language: "javascript" }), { cause });
    }
  } while (await cluster.call("nextFailure", {}) !== undefined);
}

exports.startKaas = async function startKaas({ signal, ...options } = {}) {
  signal?.throwIfAborted();
  const cluster = new ClusterProcess();
  // Nobody awaits an abort, so it cannot report a fault that never fired.
  const close = () => cluster.close();
  signal?.addEventListener("abort", close);
  const stop = () => {
    signal?.removeEventListener("abort", close);
    return cluster.stop();
  };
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
      records: (topic, options) => records(cluster, topic, options),
      eachFailure: (body) => eachFailure(cluster, body),
      logs: () => cluster.log,
      stop,
      [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]: stop,
    };
  } catch (error) {
    signal?.removeEventListener("abort", close);
    await close();
    throw error;
  }
};
