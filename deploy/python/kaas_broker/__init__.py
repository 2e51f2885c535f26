"""Kafka-compatible brokers for tests. This only starts `kaas test-broker`, which checks and carries out each call."""

import json
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, cast

from . import _runtime

__all__ = ["Kaas", "KaasError", "Kept", "Settings"]

Settings = Mapping[str, str | int | float | bool]


class KaasError(Exception):
    """The brokers have refused a call, or have ended."""


class Kept(NamedTuple):
    data_folder: str
    command: str


class Kaas:
    """Running brokers on free ports. They end with `stop`, with a `with` block, or at the latest with this process.

    A topic is a name, or a dict with `name`, `partitions` and `config`. `fixtures` is a folder with `topics.json`,
    `TOPIC.jsonl` and `schemas/`. Each method returns when it has taken effect.
    """

    def __init__(
        self,
        *,
        topics: Sequence[str | Mapping[str, object]] | None = None,
        brokers: int | None = None,
        settings: Settings | None = None,
        fixtures: str | os.PathLike[str] | None = None,
    ) -> None:
        self._lock = threading.Lock()
        self._last_id = 0
        self.data_folder = ""
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 - `stop` closes it
        command, pipe = _runtime.command("test-broker"), subprocess.PIPE
        self._process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=self._stderr, env=_runtime.environment()
        )
        try:
            folder = fixtures and os.fspath(fixtures)
            started = self._call("start", topics=topics, brokers=brokers, settings=settings, fixtures=folder)
        except BaseException:
            self.stop()
            raise
        self.brokers: list[str] = started["brokers"]
        self.bootstrap: str = started["bootstrap"]
        self.registry_url: str = started["registryUrl"]
        self.data_folder = started["dataFolder"]

    def reset(self) -> None:
        """Returns to the state after the start, at the same addresses."""
        self._call("reset")

    def create_topic(self, name: str, *, partitions: int | None = None, config: Settings | None = None) -> None:
        self._call("createTopic", name=name, partitions=partitions, config=config)

    def add_fault(
        self,
        *,
        api: str | None = None,
        topic: str | None = None,
        broker: int | None = None,
        times: int | None = None,
        error: str | None = None,
        applied: bool | None = None,
        lose_response: bool | None = None,
        delay_ms: int | None = None,
    ) -> None:
        """Makes requests go wrong. `api` and `error` take Kafka's names.

        What is left out matches all requests, but `error` needs `api`.
        """
        effect = {"error": error, "applied": applied, "loseResponse": lose_response, "delayMs": delay_ms}
        self._call("addFault", api=api, topic=topic, broker=broker, times=times, **effect)

    def clear_faults(self) -> None:
        self._call("clearFaults")

    def refuse_writes(self, *, topic: str | None = None, error: str | None = None) -> None:
        """Answers producers with an error, by default one that they retry, until `accept_writes`."""
        self._call("refuseWrites", topic=topic, error=error)

    def accept_writes(self) -> None:
        self._call("acceptWrites")

    def drop_connections(self) -> None:
        self._call("dropConnections")

    def leader_of(self, topic: str, partition: int = 0) -> int:
        """Returns the leader's node id, and waits for a failover."""
        return cast(int, self._call("leaderOf", topic=topic, partition=partition))

    def move_partition(self, topic: str, partition: int = 0, to: int | None = None) -> int:
        """Changes the leader, by default to the next broker. Returns its node id."""
        return cast(int, self._call("movePartition", topic=topic, partition=partition, to=to))

    def stop_broker(self, broker: int = 0) -> None:
        self._call("stopBroker", broker=broker)

    def crash_broker(self, broker: int = 0) -> None:
        self._call("crashBroker", broker=broker)

    def start_broker(self, broker: int = 0) -> None:
        self._call("startBroker", broker=broker)

    def advance_clock(self, ms: int) -> None:
        """Sets the brokers' clock ahead, and applies retention and compaction."""
        self._call("advanceClock", ms=ms)

    def keep(self) -> Kept:
        """Copies the data into a folder that stays. Returns it, and the command that opens it in the console."""
        kept = self._call("keep")
        return Kept(kept["dataFolder"], kept["command"])

    def logs(self) -> str:
        return cast(str, self._call("logs"))

    def stop(self) -> None:
        """Stops the brokers and removes their data. Can be called more than once."""
        # Closing stdin is not enough, since a forked process may hold it open.
        self._process.terminate()
        with suppress(OSError), self._stderr, self._process:
            pass
        # A process that was killed has left its folder.
        shutil.rmtree(self.data_folder, ignore_errors=True)

    def __enter__(self) -> "Kaas":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _call(self, method: str, **params: object) -> Any:
        stdin, stdout = self._process.stdin, self._process.stdout
        if stdin is None or stdout is None or stdin.closed:
            raise KaasError("stopped")
        with self._lock:
            self._last_id += 1
            given = {name: value for name, value in params.items() if value is not None}
            with suppress(OSError):
                stdin.write(json.dumps({"id": self._last_id, "method": method, "params": given}).encode() + b"\n")
                stdin.flush()
            # A call that was interrupted, as by a test's timeout, has left its reply.
            for reply in map(json.loads, stdout):
                if reply.get("id") == self._last_id:
                    if "error" in reply:
                        raise KaasError(reply["error"])
                    return reply.get("result")
            self._stderr.seek(0)
            raise KaasError(f"ended unexpectedly:\n{self._stderr.read().decode(errors='replace')}")
