"""Kafka-compatible brokers for tests. This only starts `kaas test-broker`, which checks and carries out each call."""

import base64
import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, cast

from ._process import Ended, KaasError, Process

__all__ = ["Kaas", "KaasError", "Kept", "Member", "Record", "Settings"]

Settings = Mapping[str, str | int | float | bool]


class Record(NamedTuple):
    """A stored record. `key` and `value` are text, and JSON if they have a schema."""

    partition: int
    offset: int
    timestamp: int
    key: str | None
    value: str | None
    key_bytes: bytes | None
    value_bytes: bytes | None
    headers: dict[str, str]


class Member(NamedTuple):
    """A consumer in a group. `partitions` has pairs of a topic and a partition."""

    group: str
    member: str
    client_id: str
    partitions: list[tuple[str, int]]


class Kept(NamedTuple):
    data_folder: str
    command: str


class Kaas:
    """Running brokers on free ports. They end with `stop`, with a `with` block, or at the latest with this process.

    A topic is a name, or a dict with `name`, `partitions` and `config`. `fixtures` is a folder with `topics.json`,
    `TOPIC.jsonl` and `schemas/`. An ACL has `principal`, `operation`, one of `topic`, `group`, `transactionalId` and
    `cluster`, and optionally `deny` and `prefixed`.

    Each method returns when it has taken effect, and any thread can call it. A wait fails after `timeout_ms`, which is
    30,000 by default.
    """

    def __init__(
        self,
        *,
        topics: Sequence[str | Mapping[str, object]] | None = None,
        brokers: int | None = None,
        settings: Settings | None = None,
        fixtures: str | os.PathLike[str] | None = None,
        acls: Sequence[Mapping[str, object]] | None = None,
    ) -> None:
        self.data_folder = ""
        self._process = Process()
        try:
            folder = fixtures and os.fspath(fixtures)
            started = self._call("start", topics=topics, brokers=brokers, settings=settings, fixtures=folder, acls=acls)
        except BaseException:
            self._close()
            raise
        self.brokers: list[str] = started["brokers"]
        self.bootstrap: str = started["bootstrap"]
        self.registry_url: str = started["registryUrl"]
        self.data_folder = started["dataFolder"]
        self.ca_file: str = started["caFile"]

    def clear(self) -> None:
        """Removes all records and faults. Keeps connections, members, topics, ACLs and schema IDs."""
        self._call("clear")

    def reset(self) -> None:
        """Returns to the state after the start, at the same addresses."""
        self._call("reset")

    def create_topic(self, name: str, *, partitions: int | None = None, config: Settings | None = None) -> None:
        self._call("createTopic", name=name, partitions=partitions, config=config)

    def produce(self, topic: str, records: Sequence[Mapping[str, object]]) -> None:
        """Writes records, encoded with the topic's schema if it has one. No fault hits them.

        A record has `value`, and optionally `key`, `headers`, `partition` and `timestamp`. A key or a value is text,
        bytes, None, or anything that JSON can hold.
        """
        self._call("produce", topic=topic, records=records)

    def records(self, topic: str, *, count: int | None = None, timeout_ms: int | None = None) -> list[Record]:
        """Returns the committed records, by partition and offset. Waits until there are at least `count`."""
        return [_record(one) for one in self._call("records", topic=topic, count=count, timeoutMs=timeout_ms)]

    def wait_for_assignment(
        self,
        *,
        group: str | None = None,
        topic: str | None = None,
        members: int | None = None,
        timeout_ms: int | None = None,
    ) -> list[Member]:
        """Returns when a record that is sent next will be read, by a group of at least so many `members`."""
        found = self._call("waitForAssignment", group=group, topic=topic, members=members, timeoutMs=timeout_ms)
        return [_member(one) for one in found]

    def wait_until_idle(self, *, timeout_ms: int | None = None) -> None:
        """Returns when each group with members has committed everything, and no transaction is open."""
        self._call("waitUntilIdle", timeoutMs=timeout_ms)

    def add_fault(
        self,
        *,
        api: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        client_id: str | None = None,
        broker: int | None = None,
        nth: int | None = None,
        times: int | None = None,
        error: str | None = None,
        applied: bool | None = None,
        lose_response: bool | None = None,
        delay_ms: int | None = None,
        evict: str | None = None,
        status: int | None = None,
    ) -> None:
        """Makes requests go wrong. `api` and `error` take Kafka's names; `api="Registry"` takes an HTTP `status`.

        What is left out matches all requests, but `error` needs `api`. `nth` is the first of them to hit, counted from
        1. `evict` names a group, whose member is evicted just before the request is handled.
        """
        aim = {"topic": topic, "partition": partition, "group": group, "clientId": client_id, "broker": broker}
        effect = {"error": error, "applied": applied, "loseResponse": lose_response, "delayMs": delay_ms}
        self._call("addFault", api=api, nth=nth, times=times, evict=evict, status=status, **aim, **effect)

    def clear_faults(self) -> None:
        self._call("clearFaults")

    def check_faults(self) -> None:
        """Raises if a fault or a hold has never fired. So do `clear`, `reset` and `stop`, after their work."""
        self._call("checkFaults")

    def hold(
        self,
        *,
        api: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        client_id: str | None = None,
        broker: int | None = None,
        nth: int | None = None,
        times: int | None = None,
    ) -> int:
        """Stops a request before it has any effect, until `release`. Returns a number that names the hold."""
        aim = {"topic": topic, "partition": partition, "group": group, "clientId": client_id, "broker": broker}
        return cast(int, self._call("hold", api=api, nth=nth, times=times, **aim))

    def wait_for_hold(self, hold: int | None = None, *, timeout_ms: int | None = None) -> None:
        """Returns when a request has been stopped by this hold, or by default by all."""
        self._call("waitForHold", hold=hold, timeoutMs=timeout_ms)

    def release(self, hold: int | None = None) -> None:
        """Ends this hold, or by default all, and lets the requests go on."""
        self._call("release", hold=hold)

    def evict(self, group: str, member: str | None = None) -> str:
        """Removes a member, named by its member ID or client ID if there are several. Returns its member ID."""
        return cast(str, self._call("evict", group=group, member=member))

    def each_failure(self, body: Callable[[], object]) -> None:
        """Runs `body` once, and again with one failure at each write, commit and end of a transaction of that run.

        Each run begins with `clear`. The first that fails raises an AssertionError with its fault, ready to paste.
        """
        __tracebackhide__ = True
        self._call("beginSearch")
        while True:
            try:
                body()
            except (KeyboardInterrupt, SystemExit):
                raise
            except BaseException as failure:  # What `pytest.fail` and `pytest.raises` raise is no Exception.
                raise AssertionError(self._call("endSearch", language="python")) from failure
            if self._call("nextFailure") is None:
                return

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
        try:
            with suppress(Ended):
                self._call("stop")
        finally:
            self._close()

    def __enter__(self) -> "Kaas":
        return self

    def __exit__(self, error_type: object, *_: object) -> None:
        # A fault that never fired must not hide the error that ended the block.
        if error_type is None:
            self.stop()
        else:
            self._close()

    def _close(self) -> None:
        self._process.close()
        # A process that was killed has left its folder.
        shutil.rmtree(self.data_folder, ignore_errors=True)

    def _call(self, method: str, **params: object) -> Any:
        __tracebackhide__ = True
        return self._process.call(method, params)


def _record(one: dict[str, Any]) -> Record:
    key, value = (None if text is None else base64.b64decode(text) for text in (one["keyBytes"], one["valueBytes"]))
    return Record(
        one["partition"], one["offset"], one["timestamp"], one["key"], one["value"], key, value, one["headers"]
    )


def _member(one: dict[str, Any]) -> Member:
    partitions = [(assigned["topic"], assigned["partition"]) for assigned in one["partitions"]]
    return Member(one["group"], one["member"], one["clientId"], partitions)
