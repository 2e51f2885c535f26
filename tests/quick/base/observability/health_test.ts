import assert from "node:assert/strict";
import {
  type BrokerHealthState,
  brokerIsAlive,
  brokerIsHealthy,
  brokerIsReady,
  brokerProblems,
  type ControllerHealthState,
  controllerIsHealthy,
  controllerIsReady,
} from "../../../../lib/base/observability/health.ts";

const well: BrokerHealthState = {
  violations: [],
  superseded: null,
  isStarted: true,
  hasSession: true,
  sinceRenewalMs: 500,
  sessionMs: 6000,
  controllerUnheardMs: 0,
  toOpen: 0,
  isStopping: false,
  duties: 5,
  isDraining: false,
  stalled: [],
  volumeProblems: [],
};

/** Alive, ready, healthy. */
function answers(facts: Partial<BrokerHealthState>): boolean[] {
  return [brokerIsAlive, brokerIsReady, brokerIsHealthy].map((ask) => ask({ ...well, ...facts }).ok);
}

Deno.test("A broker that serves all its assigned partitions is alive, ready and healthy", () => {
  assert.deepEqual(answers({}), [true, true, true]);
});

Deno.test("A broker is not ready until it has started and opened all its assigned partitions", () => {
  assert.deepEqual(answers({ isStarted: false, hasSession: false }), [true, false, false]);
  assert.deepEqual(answers({ toOpen: 3 }), [true, false, false]);
  assert.deepEqual(brokerIsReady({ ...well, toOpen: 3 }).reasons, ["3 partitions to be opened"]);
});

Deno.test("A stalled partition makes a broker unhealthy, but leaves it ready", () => {
  const stalled = ["a/0 is stalled: no space"];
  assert.deepEqual(answers({ stalled }), [true, true, false]);
  assert.deepEqual(brokerIsHealthy({ ...well, stalled }).reasons, stalled);
  const many = Array.from({ length: 25 }, (_, i) => `a/${i} is stalled`);
  const { reasons } = brokerIsHealthy({ ...well, stalled: many });
  assert.deepEqual([reasons.length, reasons.at(-1)], [11, "and 15 partitions more"]);
});

Deno.test("A broker is unhealthy after half a session timeout without a lease renewal, and reports a lost session", () => {
  assert.deepEqual(answers({ sinceRenewalMs: 2900 }), [true, true, true]);
  assert.deepEqual(answers({ sinceRenewalMs: 3100 }), [true, true, false]);
  const { reasons } = brokerIsHealthy({ ...well, hasSession: false, sinceRenewalMs: 12_000 });
  assert.deepEqual(reasons, [
    "no session: leading no partitions until a new session is written to the volume",
    "volume: no lease renewal for 12.0 s",
  ]);
});

Deno.test("A stopping broker is ready until it has handed everything over, and a drained one stays ready", () => {
  assert.deepEqual(answers({ isStopping: true, isDraining: true }), [true, true, true]);
  assert.deepEqual(answers({ isStopping: true, isDraining: true, duties: 0 }), [true, false, false]);
  assert.deepEqual(answers({ isDraining: true, duties: 0 }), [true, true, true]);
});

Deno.test("A broker whose node ID was taken by another process is not alive", () => {
  const superseded = "node id 2 was taken";
  assert.deepEqual(answers({ superseded }), [false, false, false]);
  assert.deepEqual(brokerIsAlive({ ...well, superseded }).reasons, [superseded]);
});

Deno.test("An inactive controller is ready and healthy like the active one, unless it is absent, slow or stopping", () => {
  const facts: ControllerHealthState = {
    violations: [],
    isStopping: false,
    isActive: false,
    isPresent: true,
    sinceRenewalMs: 100,
    sessionMs: 6000,
  };
  const ask = (change: Partial<ControllerHealthState>) =>
    [controllerIsReady, controllerIsHealthy].map((question) => question({ ...facts, ...change }).ok);
  assert.deepEqual(ask({}), [true, true]);
  assert.deepEqual(ask({ isActive: true }), [true, true]);
  assert.deepEqual(ask({ sinceRenewalMs: 4000 }), [true, false]);
  assert.deepEqual(ask({ isPresent: false }), [false, false]);
  assert.deepEqual(ask({ isStopping: true }), [false, false]);
});

Deno.test("A recently lost session or a slow folder is a problem; a stalled partition or a full folder an outage", () => {
  const folder = { path: "d", totalBytes: 100, freeBytes: 50, isFull: false, hungOperations: 0, syncP99Ms: 5 };
  const problems = (ofBroker: object, ofFolder = {}) =>
    brokerProblems({
      ...well,
      lostSession: { how: "session expired", agoMs: 601_000 },
      controllerProblems: [],
      lostFiles: 0,
      damaged: [],
      storeFailures: [],
      folders: [{ ...folder, ...ofFolder }],
      ...ofBroker,
    }, false)
      .map(({ isOutage, text }) => `${isOutage} ${text}`).join();
  assert.equal(problems({}), "");
  assert.match(
    problems({ lostSession: { how: "session expired", agoMs: 599_000 } }),
    /^false session expired 599 s ago/,
  );
  assert.match(
    problems({ lostSession: { how: "session revoked", agoMs: 0 } }),
    /^false session revoked 0 s ago: the controller/,
  );
  assert.match(problems({}, { syncP99Ms: 500 }), /^false data folder d is slow/);
  const GIB = 2 ** 30;
  const withFree = (total: number, free: number, reserve = 1) =>
    problems({}, { totalBytes: total * GIB, freeBytes: free * GIB, reserveBytes: reserve * GIB });
  assert.match(withFree(20, 3), /^false data folder d is nearly full: .* refused after 2048 MiB more; enlarge/);
  assert.deepEqual([withFree(20, 5), withFree(1000, 60)], ["", ""]);
  for (const text of [withFree(1000, 50), withFree(1000, 230, 200)]) assert.match(text, /is nearly full/);
  assert.match(problems({}, { isFull: true }), /^true data folder d is full: enlarge the volume/);
  assert.equal(problems({ stalled: ["secret/0 is stalled"] }), "true 1 partition stalled");
  const damaged = [{ partition: "secret/0", lost: [{ firstOffset: 5, endOffset: 10 }], undecided: [] }];
  assert.equal(problems({ damaged }), "false 1 problem with lost records: run kaas repair --data d");
});
