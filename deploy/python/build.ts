/** Makes the wheel in the given folder or the current one, in the way that pip does for a git URL. It publishes nothing. */

import { execFileSync } from "node:child_process";

const python = Deno.build.os === "windows" ? "python" : "python3";
const [target = "."] = Deno.args;
execFileSync(python, ["-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", target, "."], { stdio: "inherit" });
