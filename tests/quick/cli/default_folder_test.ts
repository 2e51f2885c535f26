/** The data folder of commands that are given none. */

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import type { CommandContext } from "../../../cli/command_context.ts";
import { gatherSettings } from "../../../cli/start_options.ts";
import { dataFolderOf } from "../../../cli/volume/data_folder.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("Without --data, brokers and commands use ./data, unless it has only other programs' files", async () => {
  using project = temporaryFolder();
  const before = Deno.cwd();
  const context = { environment: {} } as CommandContext;
  const cases: [expected: string, ...folders: string[]][] = [
    ["data"],
    ["data", "data/lost+found", "data/.wal@kaas"],
    ["kaas-data", "data/postgres"],
    ["kaas-data", "kaas-data/__cluster"],
    ["data", "data/postgres", "data/__cluster", "kaas-data"],
    ["data", "data/postgres", "data/.standby@kaas"],
  ];
  Deno.chdir(project.path);
  try {
    for (const [expected, ...folders] of cases) {
      for (const name of readdirSync(".")) rmSync(name, { recursive: true });
      for (const folder of folders) mkdirSync(folder, { recursive: true });
      const chosen = [(await gatherSettings({}, context)).dataFolder, await dataFolderOf(context, {})];
      assert.deepEqual(chosen, [expected, expected], folders.join());
    }
  } finally {
    Deno.chdir(before);
  }
});
