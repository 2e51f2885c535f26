#!/usr/bin/env node
// The command `kaas`.

const { constants } = require("node:os");
const process = require("node:process");
const { spawnKaas } = require("./runtime.cjs");

process.env.KAAS_PARENT_PID = String(process.pid);

const child = spawnKaas(process.argv.slice(2), { stdio: "inherit" });
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  // On Windows the child gets Ctrl-C from the console, and any kill would end it at once.
  process.on(signal, () => process.platform === "win32" || child.kill(signal));
}
// npx runs this file through a shell, which may die of a signal without passing it on. A script of `npm run` is left
// alone, since it may mean to leave a broker behind.
if (process.env.npm_command === "exec" && /^['"]?kaas\b/.test(process.env.npm_lifecycle_script ?? "")) {
  const shell = process.ppid;
  const watch = setInterval(() => {
    if (process.ppid === shell) return;
    clearInterval(watch);
    child.kill();
  }, 250);
}
child.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
