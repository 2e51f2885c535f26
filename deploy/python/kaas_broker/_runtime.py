"""Runs the bundle of kaas on the Deno that this package depends on."""

import json
import os
import signal
import subprocess
import sys
from importlib.metadata import files
from pathlib import Path

from deno import find_deno_bin


def command(*args: str) -> list[str]:
    dist = Path(__file__).with_name("dist")
    flags = json.loads((dist / "deno_flags.json").read_bytes())
    return [_deno(), "run", *flags, str(dist / "kaas" / "main.js"), *args]


def _deno() -> str:
    # `find_deno_bin` looks beside the interpreter, but under `uv run --with` the package is in another environment.
    # The package's own list of files is wrong only after `pip install --target`.
    listed = (Path(str(file.locate())) for file in files("deno") or [] if file.name in ("deno", "deno.exe"))
    return next((str(path.resolve()) for path in listed if path.is_file()), None) or find_deno_bin()


def environment() -> dict[str, str]:
    # These are meant for the caller's own JavaScript.
    foreign = ("NODE_OPTIONS", "NODE_CHANNEL_FD", "DENO_COVERAGE_DIR")
    return {name: value for name, value in os.environ.items() if name not in foreign} | {"DENO_NO_UPDATE_CHECK": "1"}


def main() -> None:
    """The command `kaas`."""
    args = command(*sys.argv[1:])
    if sys.platform == "win32":
        # Windows has no exec. The child gets Ctrl-C from the console, and watches for this process's end.
        signal.signal(signal.SIGINT, lambda *_: None)
        sys.exit(subprocess.call(args, env=environment() | {"KAAS_PARENT_PID": str(os.getpid())}))
    os.execve(args[0], args, environment())
