/** With default settings, the log and `topics deleted` say who has made a change. */

import assert from "node:assert/strict";
import { createLogger } from "../../../lib/base/observability/logger.ts";
import { osUser } from "../../../lib/volume/disk/machine.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { plainUsers } from "../../support/clients/loose_client.ts";
import { admin, adminText } from "../../support/processes/admin.ts";

Deno.test("A deletion names its user, and that of the operating system if the command has the brokers' secret", async () => {
  const lines = [];
  const write = (line) => lines.push(JSON.parse(line));
  const logger = createLogger({ level: "error", format: "json", clock: steadyClock, write });
  const listeners = ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"];
  await using wire = await WireBroker.start({ ...plainUsers("alice"), listeners }, { logger });
  for (const topic of ["remote", "local"]) await wire.createTopic(topic);
  await adminText("topics delete remote --yes", wire);
  await adminText("topics delete local --yes", { environment: { KAAS_DATA: wire.folder } });

  logger.flush();
  const deletions = lines.filter(({ audit, message }) => audit && message === "topic deleted");
  assert.deepEqual(deletions.map((line) => [line.topic, line.principal, line.osUser]), [
    ["remote", "User:ANONYMOUS", undefined],
    ["local", "Broker:kaas", osUser()],
  ]);
  await wire.restart();
  assert.deepEqual((await admin("topics deleted", wire)).map(({ deletedBy }) => deletedBy), [
    "User:ANONYMOUS at 127.0.0.1",
    `Broker:kaas (${osUser()}) at 127.0.0.1`,
  ]);
  assert.match(await adminText("topics deleted", wire), /DELETED BY\n.*User:ANONYMOUS/);
});
