/** `kaas broker` on a terminal, which the program `script` provides. */

import assert from "node:assert/strict";
import { until } from "../../support/processes/broker_process.ts";
import { brokerCommand, start } from "../../support/processes/broker_task.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const ignore = !isAvailable("script (util-linux)", succeeds("script", "--version"));

Deno.test("On a terminal the log is text, and Ctrl-C ends the broker cleanly", { ignore }, async () => {
  await withFolder(async (folder) => {
    const command = brokerCommand("--data", folder, "--listen", "127.0.0.1:0").map((word) => `'${word}'`).join(" ");
    const { child, output, ended } = await start(["script", "-qec", `exec ${command}`, "/dev/null"]);
    assert.match(output, /^[\d-]{10}T\d\d:\d\d:\d\d\.\d{3}Z INFO .*kaas broker started {2}version=/m);
    const keyboard = child.stdin.getWriter();
    await keyboard.write(Uint8Array.of(3)); // Ctrl-C
    await keyboard.close();
    const end = await ended();
    assert.match(end.output, /stopping {2}signal=SIGINT/);
    assert.equal(end.code, 0);
  });
});

Deno.test("A broker stops cleanly when its terminal is closed", { ignore }, async () => {
  await withFolder(async (folder) => {
    const command = brokerCommand("--data", folder, "--node-id", "0", "--listen", "127.0.0.1:0");
    const { child, ended } = await start(["script", "-qec", `exec '${command.join("' '")}'`, "/dev/null"]);
    child.kill("SIGKILL");
    await child.stdin.close();
    await ended();
    const isReleased = () => JSON.parse(Deno.readTextFileSync(`${folder}/__cluster/brokers/0.json`)).released === true;
    await until(isReleased, "the broker to release its session");
    await until(() => !succeeds("pgrep", "-f", folder), "the broker to exit");
  });
});
