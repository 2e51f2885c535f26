import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { createLogger } from "../../../lib/base/observability/logger.ts";
import { describeValues } from "../../../lib/config/description.ts";
import { alterLogger, describeLogger } from "../../../lib/config/logger_config.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

function setUp() {
  const lines: string[] = [];
  const logger = createLogger({
    level: "warn",
    format: "json",
    clock: new SimulatedClock(),
    write: (line) => lines.push(line),
  });
  return { lines, logger };
}

const set = (value: string | null, name = "root") => ({ name, operation: 0, value });
const remove = { name: "root", operation: 1, value: null };

Deno.test("Altering the root logger's level shows in its description, and applies to child loggers", () => {
  const { lines, logger } = setUp();
  const child = logger.with({ part: 1 });
  const shown = () => describeLogger(logger, describeValues).map(({ name, value }) => `${name}=${value}`);
  assert.deepEqual(shown(), ["root=WARN"]);
  assert.equal(alterLogger(logger, [set("TRACE")], false), null);
  assert.deepEqual(shown(), ["root=DEBUG"]);
  child.debug("now");
  assert.equal(lines.length, 1);
  assert.equal(alterLogger(logger, [set("WARN")], false), null);
  child.debug("not now");
  assert.deepEqual([lines.length, shown()], [1, ["root=WARN"]]);
});

Deno.test("An invalid or validate-only change of a broker logger leaves the log level unchanged", () => {
  const { logger } = setUp();
  const codeOf = (...changes: Parameters<typeof alterLogger>[1]) => alterLogger(logger, changes, false)?.errorCode;
  assert.equal(codeOf(set("LOUD")), ErrorCode.INVALID_CONFIG);
  assert.equal(codeOf(set(null)), ErrorCode.INVALID_REQUEST);
  assert.equal(codeOf(remove), ErrorCode.INVALID_REQUEST);
  assert.equal(codeOf(set("INFO", "kafka.server")), ErrorCode.INVALID_CONFIG);
  assert.equal(codeOf(set("INFO"), set("DEBUG")), ErrorCode.INVALID_REQUEST);
  assert.equal(codeOf({ name: "root", operation: 2, value: "INFO" }), ErrorCode.INVALID_REQUEST);
  assert.equal(alterLogger(logger, [set("DEBUG")], true), null);
  assert.equal(logger.level(), "warn");
});

Deno.test("describeLogger returns nothing for a logger name other than root", () => {
  const { logger } = setUp();
  assert.deepEqual(describeLogger(logger, { ...describeValues, keys: ["kafka"] }), []);
});
