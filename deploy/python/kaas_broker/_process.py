"""A running `kaas test-broker`, which several threads can call at once.

The callers take turns at reading the replies. A thread for that would take the replies of a forked process too.
"""

import base64
import itertools
import json
import subprocess
import tempfile
import threading
from collections.abc import Mapping
from contextlib import suppress
from typing import IO, Any, cast

from . import _runtime


class KaasError(Exception):
    """The brokers have refused a call, or have ended."""

    # Tracebacks name the place from which users import it.
    __module__ = "kaas_broker"


class Ended(KaasError):
    """The process is gone."""


class Process:
    def __init__(self) -> None:
        self._is_closed = False
        self._ids = itertools.count(1)
        self._writing = threading.Lock()
        self._turn = threading.Condition()
        self._is_reading = False
        self._replies: dict[int, dict[str, Any]] = {}
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 - `close` closes it
        self._child = subprocess.Popen(
            _runtime.command("test-broker"),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._stderr,
            env=_runtime.environment(),
            # Ctrl-C must not reach the brokers, since the test's teardown still needs them.
            start_new_session=True,
            creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
        )
        self._stdin, self._stdout = cast(IO[bytes], self._child.stdin), cast(IO[bytes], self._child.stdout)

    def call(self, method: str, params: Mapping[str, object]) -> Any:
        __tracebackhide__ = True
        given = {name: value for name, value in params.items() if value is not None}
        with self._writing:
            number = next(self._ids)
            line = json.dumps({"id": number, "method": method, "params": given}, default=_mark_bytes)
            # If the process has ended or is closed, the reader says so.
            with suppress(OSError, ValueError):
                self._stdin.write(line.encode() + b"\n")
                self._stdin.flush()
        reply = self._reply_to(number)
        if "error" in reply:
            raise KaasError(reply["error"])
        return reply.get("result")

    def close(self) -> None:
        self._is_closed = True
        # Closing stdin is not enough, since a forked process may hold it open.
        self._child.terminate()
        self._stderr.close()
        with suppress(OSError), self._child:
            pass

    def _reply_to(self, number: int) -> dict[str, Any]:
        while True:
            with self._turn:
                self._turn.wait_for(lambda: number in self._replies or not self._is_reading)
                if number in self._replies:
                    return self._replies.pop(number)
                self._is_reading = True
            try:
                reply = self._read()
                self._replies[reply["id"]] = reply
            finally:
                with self._turn:
                    self._is_reading = False
                    self._turn.notify_all()

    def _read(self) -> Any:
        line = b"" if self._is_closed else self._stdout.readline()
        if line.endswith(b"\n"):
            return json.loads(line)
        if self._is_closed:
            raise Ended("stopped")
        self._stderr.seek(0)
        raise Ended(f"ended unexpectedly:\n{self._stderr.read().decode(errors='replace')}")


def _mark_bytes(value: object) -> dict[str, str]:
    if not isinstance(value, bytes | bytearray):
        raise TypeError(f"{type(value).__name__} cannot be written as JSON")
    return {"base64": base64.b64encode(value).decode()}
