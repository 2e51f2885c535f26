/** The Python package, as pip builds it from a git URL on a machine with empty caches and without Node.js. */

import assert from "node:assert/strict";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { NpmProject } from "../../support/processes/npm_package.ts";

const tools = installedFolder("python-tools");

const FAILING_TEST = `def test_fails(kaas):
    kaas.create_topic("evidence")
    kaas.crash_broker(7)`;

Deno.test("pip installs kaas from a git URL", { ignore: tools === null }, async (t) => {
  using project = new NpmProject();
  const url = await project.gitUrl();
  // The environment borrows pip, pytest and the client, which would take longer to install than kaas.
  await project.says(`"${tools}/bin/python" -m venv --without-pip venv
    echo "${tools}"/lib/python*/site-packages >"$(echo venv/lib/python*)/site-packages/tools.pth"
    ln -s "$(command -v git)" venv/bin/`);
  const says = (script: string) => project.says(`PATH="$PWD/venv/bin"; export TMPDIR="$PWD"; ${script}`);
  await says(`DENO_DIR="$PWD/build-cache" python -m pip install --no-cache-dir ${url.replaceAll(" ", "%20")}`);
  await project.says("rm -r build-cache; cp -r origin/deploy/python/example .");

  await t.step("it passes ruff and mypy", async () => {
    await says(`cd origin; "${tools}/bin/ruff" check deploy/python; "${tools}/bin/ruff" format --check deploy/python
      python -m mypy deploy/python`);
  });

  await t.step("the example passes on two workers", async () => {
    assert.match(await says("python -m pytest -n 2 example"), /\b5 passed/);
  });

  await t.step("a failed test names the wrong call, and the command that opens its data", async () => {
    Deno.writeTextFileSync(`${project.folder}/test_failing.py`, FAILING_TEST);
    const report = await says("! python -m pytest --kaas-keep test_failing.py");
    assert.match(report, /KaasError: there is no broker 7/);
    const [command] = /^kaas broker .*/m.exec(report) ?? assert.fail(report);
    const script = `PATH="$PWD/venv/bin"; echo "pid $$"; exec ${command}`;
    await using broker = await project.serving(script, /kaas broker started.*\n/);
    const [address] = /(localhost|127\.0\.0\.1):\d+/.exec(/kaas broker started.*/.exec(broker.log())![0])!;
    assert.match(await says(`kaas topics list -b ${address}`), /evidence/);
    // Signals reach the broker only if no launcher stays between.
    assert.match(await project.says(`ps -o comm= -p ${/pid (\d+)/.exec(broker.log())![1]}`), /deno\n/);
  });
});
