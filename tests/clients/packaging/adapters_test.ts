/** The adapter for Go passes its language's linters, and the tests of its example service. */

import { chmodSync, cpSync, mkdirSync, writeFileSync } from "node:fs";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { NpmProject } from "../../support/processes/npm_package.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";

/** Runs a script in a copy of a folder of `deploy/`, with `kaas` on the PATH. */
async function passes(folder, script) {
  using project = new NpmProject();
  cpSync(`${repositoryFolder}deploy/${folder}`, `${project.folder}/${folder}`, { recursive: true });
  const bin = `${project.folder}/bin`;
  mkdirSync(bin);
  writeFileSync(
    `${bin}/kaas`,
    `#!/bin/sh\nexec ${[Deno.execPath(), ...denoArguments()].map(shellWord).join(" ")} "$@"\n`,
  );
  chmodSync(`${bin}/kaas`, 0o755);
  await project.says(`cd ${folder}; ${script}`, { PATH: `${bin}:${Deno.env.get("PATH")}` });
}

Deno.test("The Go adapter works", { ignore: !isAvailable("go", succeeds("go", "version")) }, async () => {
  await passes("go", 'test -z "$(gofmt -l .)"; go vet ./...; go test -count=1 ./...');
});
