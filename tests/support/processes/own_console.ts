/**
 * `deno run -A own_console.ts PROGRAM [ARG…]`: runs a program on Windows, which has no signals, in a console of its own.
 * The input `SIGINT` or `SIGTERM` presses Ctrl-C in that console. Any other input, or its end, kills the program.
 */

const CTRL_C_EVENT = 0;
const { symbols: kernel } = Deno.dlopen("kernel32.dll", {
  FreeConsole: { parameters: [], result: "i32" },
  AllocConsole: { parameters: [], result: "i32" },
  SetConsoleCtrlHandler: { parameters: ["pointer", "i32"], result: "i32" },
  GenerateConsoleCtrlEvent: { parameters: ["u32", "u32"], result: "i32" },
});

kernel.FreeConsole();
if (!kernel.AllocConsole()) throw new Error("cannot create a console");
// A program inherits whether Ctrl-C is ignored. So allow it for the program, and then ignore it here.
kernel.SetConsoleCtrlHandler(null, 0);
const child = new Deno.Command(Deno.args[0], { args: Deno.args.slice(1), stdin: "null" }).spawn();
kernel.SetConsoleCtrlHandler(null, 1);
void child.status.then(({ code }) => Deno.exit(code));

for await (const signal of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
  if (signal !== "SIGINT" && signal !== "SIGTERM") break;
  kernel.GenerateConsoleCtrlEvent(CTRL_C_EVENT, 0);
}
child.kill("SIGKILL");
