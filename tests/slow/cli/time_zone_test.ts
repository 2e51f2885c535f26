/** The commands run as processes, because a process has one time zone. */

import assert from "node:assert/strict";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const NO_BROKER = "-b 127.0.0.1:1 --timeout 0.1";

for (
  const command of [
    `groups reset-offsets g --topic t ${NO_BROKER} --to-datetime`,
    `topics restore t ${NO_BROKER} --to-datetime`,
    `topics clone t u ${NO_BROKER} --to-datetime`,
    `consume t ${NO_BROKER} --from`,
    "restore file://DIR/store --data DIR/data --to-datetime",
    "import-kafka --from 127.0.0.1:1 --timeout 0.1 --data DIR --since",
  ]
) {
  Deno.test(`kaas ${command} reads a time without a zone as local time, and prints it in UTC`, () =>
    withFolder(async (folder) => {
      const args = ["run", "-A", "main.ts", ...command.replaceAll("DIR", folder).split(" "), "2024-12-30T12:00"];
      const { stderr } = await new Deno.Command(Deno.execPath(), { args, env: { TZ: "America/New_York" } }).output();
      assert.match(new TextDecoder().decode(stderr), /^--[a-z-]+ means 2024-12-30T17:00:00.000Z$/m);
    }));
}
