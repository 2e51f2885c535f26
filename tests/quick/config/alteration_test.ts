import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  type AlterationScope,
  AlterOperation,
  applyAlteration,
  type ConfigChange,
  type ConfigOverrides,
} from "../../../lib/config/alteration.ts";
import { topicSetting } from "../../../lib/config/topic_settings.ts";

function scope(own: ConfigOverrides): AlterationScope {
  return {
    find: (name) => topicSetting(name) ?? { errorCode: ErrorCode.INVALID_CONFIG, message: name },
    listOf: (name) =>
      topicSetting(name)?.type === "list" ? (own.get(name) ?? topicSetting(name)?.defaultValue) as string[] : null,
  };
}

function alter(own: ConfigOverrides, ...changes: ConfigChange[]) {
  return applyAlteration(own, { kind: "incremental", changes }, scope(own));
}

const { SET, DELETE, APPEND, SUBTRACT } = AlterOperation;

Deno.test("The config operations SET and DELETE change only the named settings", () => {
  const own = new Map([["retention.ms", 5], ["segment.ms", 6]]);
  const next = alter(
    own,
    { name: "retention.ms", operation: SET, value: "7" },
    { name: "segment.ms", operation: DELETE, value: null },
  );
  assert.deepEqual(next, new Map([["retention.ms", 7]]));
  assert.deepEqual(own.get("retention.ms"), 5);
});

Deno.test("APPEND adds missing items to a setting's effective list, and SUBTRACT removes items", () => {
  const appended = alter(new Map(), { name: "cleanup.policy", operation: APPEND, value: "compact,delete" });
  assert.deepEqual(appended, new Map([["cleanup.policy", ["delete", "compact"]]]));
  const both = new Map([["cleanup.policy", ["delete", "compact"]]]);
  const subtracted = alter(both, { name: "cleanup.policy", operation: SUBTRACT, value: "delete" });
  assert.deepEqual(subtracted, new Map([["cleanup.policy", ["compact"]]]));
});

Deno.test("Invalid incremental config changes get INVALID_CONFIG or INVALID_REQUEST", () => {
  const table: [ConfigChange[], number][] = [
    [[{ name: "no.such", operation: SET, value: "1" }], ErrorCode.INVALID_CONFIG],
    [[{ name: "retention.ms", operation: SET, value: "x" }], ErrorCode.INVALID_CONFIG],
    [[{ name: "retention.ms", operation: SET, value: null }], ErrorCode.INVALID_REQUEST],
    [[{ name: "retention.ms", operation: APPEND, value: "1" }], ErrorCode.INVALID_CONFIG],
    [[{ name: "retention.ms", operation: SUBTRACT, value: "1" }], ErrorCode.INVALID_CONFIG],
    [[{ name: "retention.ms", operation: 9, value: "1" }], ErrorCode.INVALID_REQUEST],
    [
      [{ name: "retention.ms", operation: SET, value: "1" }, { name: "retention.ms", operation: DELETE, value: null }],
      ErrorCode.INVALID_REQUEST,
    ],
  ];
  for (const [changes, code] of table) {
    const outcome = alter(new Map(), ...changes);
    assert.equal("errorCode" in outcome && outcome.errorCode, code, JSON.stringify(changes));
  }
});

Deno.test("A non-incremental config change removes the overrides that it omits", () => {
  const own = new Map([["retention.ms", 5], ["segment.ms", 6]]);
  assert.deepEqual(
    applyAlteration(own, { kind: "replace", entries: [{ name: "segment.ms", value: "8" }] }, scope(own)),
    new Map([["segment.ms", 8]]),
  );
});

Deno.test("APPEND returns INVALID_CONFIG if the list would not fit in a protocol string", () => {
  const name = "leader.replication.throttled.replicas";
  const entries = (from: number) => Array.from({ length: 3000 }, (_, index) => `${from + index}:0`);
  const outcome = alter(new Map([[name, entries(0)]]), { name, operation: APPEND, value: entries(10000).join(",") });
  assert.equal("errorCode" in outcome && outcome.errorCode, ErrorCode.INVALID_CONFIG);
});

Deno.test("The error message for a very long invalid config value is truncated", () => {
  const outcome = alter(new Map(), { name: "retention.ms", operation: SET, value: "x".repeat(30000) });
  assert.ok("message" in outcome && typeof outcome.message === "string" && outcome.message.length < 2000);
});
