/** The levels and limits of the audit trail. */

import assert from "node:assert/strict";
import { Audit, auditLevels } from "../../../../lib/base/observability/audit.ts";
import { userPrincipal } from "../../../../lib/base/principal.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { loggedLines } from "../../network/server/toy_broker.ts";

function trail(level: string) {
  const clock = new SimulatedClock();
  const { logged, logger } = loggedLines();
  logger.setLevel("error");
  return { clock, logged, audit: new Audit(clock, logger, level) };
}

const actor = { principal: userPrincipal("alice"), clientHost: "::1" };

Deno.test("Each audit level adds a kind of event, whatever the log level", () => {
  const written = auditLevels.map((level) => {
    const { audit, logged } = trail(level);
    audit.denied("no", actor);
    audit.changed("yes", actor);
    audit.loggedIn(actor);
    return logged.map((line) => line.audit).join();
  });
  assert.deepEqual(written, ["", "denial", "denial,change", "denial,change,login"]);
});

Deno.test("The audit log summarizes a flood of denials as a count, and still logs changes", () => {
  const { audit, clock, logged } = trail("all");
  for (let count = 0; count < 1000; count++) audit.denied("no", actor, { name: count >> 1 });
  audit.changed("yes", actor);
  clock.advance(10_000);
  audit.denied("no", actor, { name: 0 });
  assert.deepEqual(logged.slice(199).map((line) => line.name ?? line.events ?? line.message), [199, "yes", 800, 0]);
});

Deno.test("A flood of failed authentications does not suppress a user's denial in the audit log", () => {
  const { audit, logged } = trail("denials");
  for (let reason = 0; reason < 1000; reason++) {
    audit.denied("authentication failed", { clientHost: "::2" }, { reason });
  }
  audit.denied("no", actor);
  assert.equal(logged.at(-1)?.message, "no");
});
