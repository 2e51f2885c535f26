// Runs the bundle of kaas on the Deno that this package depends on.

const { spawn } = require("node:child_process");
const { join } = require("node:path");
const process = require("node:process");

exports.spawnKaas = function spawnKaas(args, options) {
  // Finds the executable also where install scripts did not run. The command `deno` would not pass signals on.
  const deno = require("deno/install_api.cjs").runInstall();
  const { denoFlags } = require("./package.json");
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: "1" };
  // These are meant for the caller's runtime.
  for (const name of ["NODE_OPTIONS", "NODE_CHANNEL_FD", "DENO_COVERAGE_DIR"]) delete env[name];
  return spawn(deno, ["run", ...denoFlags, join(__dirname, "dist", "kaas", "main.js"), ...args], { ...options, env });
};
