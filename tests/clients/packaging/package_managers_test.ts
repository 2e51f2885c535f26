/** The npm package under the other package managers, with their default settings, and npm's other uses of a git URL. */

import assert from "node:assert/strict";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { documentedInstalls, NpmProject } from "../../support/processes/npm_package.ts";

const node = installedFolder("node");

/** For each manager: how it installs, runs Node.js, and runs a package's command. */
const managers = {
  pnpm: { add: "pnpm add --ignore-scripts --store-dir ../store", node: "node", exec: "pnpm exec" },
  yarn: { add: "touch yarn.lock; yarn add", node: "yarn node", exec: "yarn" },
};

const library = `require("kaas/testing").startKaas().then(async (kaas) => {
  console.log(typeof kaas.bootstrap);
  await kaas.stop();
})`;

Deno.test("The npm package works as a library and as a command", { ignore: node === null }, async (t) => {
  using project = await NpmProject.install("");
  await project.says(
    `rm -r node_modules package*.json; mv kaas-*.tgz kaas.tgz
    npm install --prefix tools --prefer-offline --no-audit --no-fund pnpm@12.31.0 @yarnpkg/cli-dist@4.19.0`,
  );
  for (const [name, manager] of Object.entries(managers)) {
    const says = (script: string) =>
      project.says(`registry=$(npm config get registry); host=\${registry#*//}
        export PATH="${node}:$PWD/tools/node_modules/.bin:$PATH" YARN_GLOBAL_FOLDER="$PWD/cache" \\
          YARN_NPM_REGISTRY_SERVER=\${registry%/} YARN_UNSAFE_HTTP_WHITELIST=\${host%%[:/]*} pnpm_config_registry=$registry
        mkdir -p ${name}; cd ${name}; ${script}`);
    await t.step(`with ${name}`, async () => {
      await says(`echo {} >package.json; ${manager.add} kaas@file:../kaas.tgz`);
      assert.equal(await says(`${manager.node} -e '${library}'`), "string\n");
      // The pipe ends only when the broker has.
      const log = await says(`(echo $BASHPID; exec ${manager.exec} kaas broker --listen localhost:0) |
        { read pid; grep -q 'broker started'; kill $pid; cat; } || true`);
      assert.match(log, /"stopped"/);
    });
  }
});

Deno.test("npm 12 builds kaas from a git URL", { ignore: node === null }, async (t) => {
  using project = new NpmProject();
  const { npx, global } = documentedInstalls(await project.gitUrl());
  const npm12 = await project.npm12(node!);
  const env = { npm_config_prefer_offline: "true", npm_config_audit: "false", npm_config_prefix: project.folder };

  await t.step("for npx", async () => {
    await project.says(`${npm12}${npx} --version`, env);
    await project.checkCommand(npx, { ...env, npm_config_yes: "true" });
  });

  await t.step("for a global installation", async () => {
    await project.says(npm12 + global, env);
    await project.checkCommand("kaas", { PATH: `${project.folder}/bin:${Deno.env.get("PATH")}` });
  });
});
