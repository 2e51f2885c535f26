import assert from "node:assert/strict";
import { createLogger, errorText, type LoggerOptions } from "../../../../lib/base/observability/logger.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

function recorder(options: Partial<LoggerOptions> = {}) {
  const lines: string[] = [];
  const clock = new SimulatedClock(Date.UTC(2024, 0, 2, 3, 4, 5, 6));
  const logger = createLogger({
    level: "info",
    format: "json",
    clock,
    write: (line) => void lines.push(line),
    ...options,
  });
  return { lines, logger, clock };
}

Deno.test("A JSON log line holds time, level, message and the fields", () => {
  const { lines, logger } = recorder();
  logger.with({ topic: "t" }).warn("it happened", { partition: 3, big: 2n ** 60n, none: undefined });
  assert.deepEqual(lines, [
    '{"time":"2024-01-02T03:04:05.006Z","level":"warn","message":"it happened","topic":"t","partition":3,"big":"1152921504606846976"}\n',
  ]);
});

Deno.test("A text log line has key=value fields, and quotes values that are empty or contain spaces", () => {
  const { lines, logger } = recorder({ format: "text" });
  logger.info("started", { port: 9092, name: "a b", path: "/data", empty: "", list: [1, 2] });
  assert.deepEqual(lines, [
    '2024-01-02T03:04:05.006Z INFO  started  port=9092 name="a b" path=/data empty="" list=[1,2]\n',
  ]);
});

Deno.test("Levels below the logger's are not written", () => {
  const { lines, logger } = recorder({ level: "warn" });
  logger.debug("a");
  logger.info("b");
  logger.error("c");
  assert.equal(lines.length, 1);
  assert.deepEqual([logger.writes("info"), logger.writes("warn")], [false, true]);
});

Deno.test("A log entry stays on one line, even with line breaks or control characters in it", () => {
  for (const format of ["text", "json"] as const) {
    const { lines, logger } = recorder({ format });
    logger.info("two\nlines\u2028", { "field": "a\r\nb\u001b[31m", error: new Error("x\ny") });
    assert.equal(lines.length, 1);
    assert.equal(lines[0].search(/\p{Cc}|\u2028/u), lines[0].length - 1);
  }
});

Deno.test("A log field cannot overwrite the entry's level or message", () => {
  const { lines, logger } = recorder();
  logger.info("real", { message: "fake", level: "fake" });
  const entry = JSON.parse(lines[0]);
  assert.deepEqual([entry.message, entry.level, entry.message_, entry.level_], ["real", "info", "fake", "fake"]);
});

Deno.test("The logger writes an error with its cause, and accepts circular objects", () => {
  const error = new TypeError("outer", { cause: new Error("inner") });
  assert.equal(errorText(error), "TypeError: outer, caused by Error: inner");
  const cycle: Record<string, unknown> = {};
  cycle.self = cycle;
  const { lines, logger } = recorder();
  logger.error("failed", { error, cycle });
  assert.equal(JSON.parse(lines[0]).error, "TypeError: outer, caused by Error: inner");
});

Deno.test("The logger drops lines while its output fails, and reports their count when it recovers", () => {
  let broken = true;
  const lines: string[] = [];
  const { logger } = recorder({
    write: (line) => {
      if (broken) throw new Error("broken pipe");
      lines.push(line);
    },
  });
  logger.info("a");
  logger.info("b");
  broken = false;
  logger.info("c");
  assert.deepEqual(lines.map((line) => [JSON.parse(line).message, JSON.parse(line).lines]), [
    ["log lines were dropped: the output was not writable", 2],
    ["c", undefined],
  ]);
});

Deno.test("Recent warnings are counted by message and bounded, and leave the audit trail out", () => {
  const logger = createLogger({ level: "info", format: "json", clock: new SimulatedClock(7), write: () => {} });
  for (let at = 0; at < 100; at++) {
    logger.warn(`rare ${at}`);
    logger.with({ at }).error("frequent");
  }
  logger.info("fine");
  logger.unfiltered().warn("access denied");
  assert.equal(logger.recentWarnings().length, 50);
  assert.deepEqual(logger.recentWarnings().at(-1), {
    atMs: 7,
    level: "error",
    message: "frequent",
    details: "at=99",
    count: 100,
  });
});

const countsIn = (lines: string[]) => lines.map((line) => JSON.parse(line).repeated);

Deno.test("A lasting error is written at once, and then once a minute with a count", () => {
  const { lines, logger, clock } = recorder();
  for (let second = 0; second < 150; second++) {
    logger.with({ topic: "t" }).error("failed", { error: new Error("EIO") });
    clock.advance(1000);
  }
  assert.deepEqual(countsIn(lines), [undefined, 59, 60]);
  clock.advance(600_000);
  assert.deepEqual(lines.slice(3).map((line) => JSON.parse(line)), [{
    time: "2024-01-02T03:07:05.006Z",
    level: "error",
    message: "failed",
    topic: "t",
    error: "Error: EIO",
    repeated: 30,
    lastTime: "2024-01-02T03:06:34.006Z",
  }]);
  logger.with({ topic: "t" }).error("failed", { error: new Error("EIO") });
  assert.deepEqual(countsIn(lines.slice(4)), [undefined]);
  assert.equal(logger.recentWarnings()[0].count, 151);
});

Deno.test("Lines with other fields, informational lines and the audit trail are not held back", () => {
  const { lines, logger } = recorder();
  for (const partition of [0, 1]) {
    logger.warn("stalled", { partition });
    logger.info("leading");
    logger.unfiltered().warn("access denied");
  }
  assert.deepEqual(countsIn(lines), Array(6).fill(undefined));
});

Deno.test("Retries of a write count as repetitions although their temporary files differ, and a flush reports them", () => {
  const { lines, logger } = recorder();
  for (const counter of ["9", "a", "b"]) logger.error("failed", { error: `create /data/a.json.w-${counter}.tmp: EIO` });
  logger.flush();
  assert.deepEqual(countsIn(lines), [undefined, 2]);
});

Deno.test("A flood of different warnings makes the logger forget old lines, but not their counts", () => {
  const { lines, logger } = recorder();
  logger.warn("old");
  logger.warn("old");
  for (let at = 0; at < 1000; at++) {
    logger.warn("flood", { text: String(at).padEnd(10_000) });
    logger.warn("lasting");
  }
  logger.warn("old");
  assert.deepEqual(countsIn(lines.filter((line) => line.includes('"old"'))), [undefined, 1, undefined]);
  assert.deepEqual(countsIn(lines.filter((line) => line.includes('"lasting"'))), [undefined]);
});

Deno.test("Neither a log line nor a remembered warning shows the secret in a URL", () => {
  const url = "https://me:hunter2@host/keys";
  for (const format of ["text", "json"] as const) {
    const { lines, logger } = recorder({ format });
    logger.warn("failed", { url, error: new Error("no", { cause: new Error(url) }), nested: { urls: [url] } });
    assert.equal(lines[0].split("https://***@host/keys").length, 4);
    assert.doesNotMatch(JSON.stringify([lines, logger.recentWarnings()]), /hunter2/);
  }
});
