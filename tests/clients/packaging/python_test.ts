/** The Python package, as pip builds it from a git URL on a machine with empty caches and without Node.js. */

import assert from "node:assert/strict";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { NpmProject } from "../../support/processes/npm_package.ts";
import { codeBlocks } from "../../support/source/markdown.ts";
import { readSource } from "../../support/source/source_files.ts";

const tools = installedFolder("python-tools");

const CASES = "tests/clients/packaging/python_cases";

Deno.test("pip installs kaas from a git URL", { ignore: tools === null }, async (t) => {
  using project = new NpmProject();
  const url = await project.gitUrl();
  // The environment borrows pip, pytest and the client, which would take longer to install than kaas.
  await project.says(`"${tools}/bin/python" -m venv --without-pip venv
    echo "${tools}"/lib/python*/site-packages >"$(echo venv/lib/python*)/site-packages/tools.pth"
    ln -s "$(command -v git)" venv/bin/`);
  const says = (script: string) => project.says(`PATH="$PWD/venv/bin"; export TMPDIR="$PWD"; ${script}`);
  await says(`DENO_DIR="$PWD/build-cache" python -m pip install --no-cache-dir ${url.replaceAll(" ", "%20")}`);
  await project.says(`rm -r build-cache; cp -r origin/deploy/python/example origin/${CASES}/* .`);

  await t.step("it passes ruff and mypy", async () => {
    await says(`cd origin; folders="deploy/python ${CASES}"
      "${tools}/bin/ruff" check $folders; "${tools}/bin/ruff" format --check $folders; python -m mypy $folders`);
  });

  const [readme] = codeBlocks(readSource("README.md"), "python");
  await t.step("the example, the README's test and all calls work, also with xdist", async () => {
    Deno.writeTextFileSync(`${project.folder}/test_readme.py`, `from example.shop import Billing\n${readme}`);
    // Side by side, since they mostly wait for their clients' default intervals.
    const runs = ["example", "-n 2 test_calls.py", "test_readme.py"].map((tests) => says(`python -m pytest ${tests}`));
    const totals = (await Promise.all(runs)).map((report) => /\d+ passed/.exec(report)?.[0]);
    assert.deepEqual(totals, ["4 passed", "6 passed", "1 passed"]);
  });

  await t.step("the README's test fails if its service commits before it has written", async () => {
    const service = `from example import shop
class Billing(shop.Billing):
    def __init__(self, bootstrap):
        super().__init__(bootstrap)
        self.commits_before_the_write = True`;
    Deno.writeTextFileSync(`${project.folder}/test_wrong.py`, `${service}\n${readme}`);
    assert.match(
      await says("! python -m pytest test_wrong.py"),
      /add_fault\(api="Produce", topic="invoices"[^]* 1 failed in /,
    );
  });

  await t.step("under uv run --with an old pytest, each test gets its own verdict, and Ctrl-C is quiet", async () => {
    // The borrowed xdist needs a newer pytest, so only the plug-in of kaas is loaded.
    const uv = `"${tools}/bin/uv" run --no-project --python venv/bin/python --with pytest==6.2.5 --with pluggy==0.13.1`;
    const report = await project.says(
      `PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 ${uv} setsid --wait python -m pytest -p kaas_broker.pytest_plugin failing.py ||
        echo "exit code $?"`,
    );
    assert.match(report, /pytest-6\.2\.5/);
    assert.match(report, /_ test_unfired _+\n.*never fired/);
    assert.match(report, /KeyboardInterrupt[^]* 3 failed, 1 passed, 1 skipped in .*\nexit code 2\n$/);
  });

  await t.step(
    "a failed test names the wrong call, its unfired fault, and the command that opens its data",
    async () => {
      const report = await says("! python -m pytest --kaas-keep failing.py::test_wrong_call");
      assert.match(report, /never fired[^]* 1 failed in /);
      assert.match(report, /KaasError: there is no broker 7/);
      const [command] = /^kaas broker .*/m.exec(report) ?? assert.fail(report);
      const script = `PATH="$PWD/venv/bin"; echo "pid $$"; exec ${command}`;
      await using broker = await project.serving(script, /kaas broker started.*\n/);
      const [address] = /(localhost|127\.0\.0\.1):\d+/.exec(/kaas broker started.*/.exec(broker.log())![0])!;
      assert.match(await says(`kaas topics list -b ${address}`), /evidence/);
      // Signals reach the broker only if no launcher stays between.
      assert.match(await project.says(`ps -o comm= -p ${/pid (\d+)/.exec(broker.log())![1]}`), /deno\n/);
    },
  );
});
