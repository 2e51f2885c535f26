import assert from "node:assert/strict";
import { parsePosition } from "../../../cli/records/position.ts";
import { needsLinux } from "../../support/processes/programs.ts";

const terminal = { err() {} };
const nowMs = new Date(2026, 2, 1, 15, 30).getTime();

Deno.test("parsePosition() parses relative times, dates and epoch milliseconds", () => {
  const times = {
    "now": nowMs,
    "Today": new Date(2026, 2, 1).getTime(),
    "yesterday": new Date(2026, 1, 28).getTime(),
    "2 hours ago": nowMs - 7_200_000,
    "-1h30m": nowMs - 5_400_000,
    "2026-01-31": new Date(2026, 0, 31).getTime(),
    "2026-01-31 12:05": new Date(2026, 0, 31, 12, 5).getTime(),
    "2026-01-31T12:00:00+01:00": Date.UTC(2026, 0, 31, 11),
    "2026-01-31 9:00": new Date(2026, 0, 31, 9).getTime(),
    "2026-01-31 12:00 UTC": Date.UTC(2026, 0, 31, 12),
    "2026-01-31 12:00:00 +0100": Date.UTC(2026, 0, 31, 11),
    "2026-01-31 12:00:00,25-05": Date.UTC(2026, 0, 31, 17, 0, 0, 250),
    "@1769860800000": 1769860800000,
    "@17": 17,
  };
  for (const [text, timeMs] of Object.entries(times)) {
    assert.deepEqual(parsePosition(terminal, "--from", text, nowMs), { timeMs }, text);
  }
});

Deno.test("parsePosition() rejects malformed times and impossible dates", () => {
  for (
    const text of [
      "",
      "soon",
      "1M",
      "2 months ago",
      "1.5.5h",
      "2026-02-30",
      "2026-13-01",
      "2026-01-31 25:00",
      "5 ago",
      "@1769860800",
      "@1769860800000000",
      "2026-01-31 12:00 CST",
      "@9000000000000000",
    ]
  ) {
    assert.throws(() => parsePosition(terminal, "--from", text, nowMs), /--from: .* is not accepted/, text);
  }
});

Deno.test("parseInstant() refuses a local time that the clock skips or shows twice", {
  ignore: needsLinux("the variable TZ"),
}, async () => {
  const module = import.meta.resolve("../../../lib/base/time_text.ts");
  const times = ["2026-03-29 2:30", "2026-10-25 2:30", "2026-10-25 3:00"];
  const script = `import { parseInstant } from "${module}";
    console.log(${JSON.stringify(times)}.map((text) => parseInstant(text, 0)).join())`;
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", script], env: { TZ: "Europe/Berlin" } })
    .output();
  assert.equal(new TextDecoder().decode(stdout), `NaN,NaN,${Date.UTC(2026, 9, 25, 2)}\n`);
});
