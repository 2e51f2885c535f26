"""What kaas_broker promises beyond its example."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaError, Producer

from kaas_broker import Kaas, KaasError, Member, Record


@pytest.fixture(scope="session")
def kaas_options() -> dict[str, object]:
    return {"topics": [{"name": "orders", "partitions": 2}]}


def test_a_consumer_on_latest_lives_through_clear_and_reset(kaas: Kaas) -> None:
    settings = {"bootstrap.servers": kaas.bootstrap, "group.id": "billing", "client.id": "app"}
    with closing(Consumer(settings)) as consumer, ThreadPoolExecutor() as pool:
        consumer.subscribe(["orders"])

        def read() -> bytes | None:
            deadline = time.monotonic() + 60
            while (message := consumer.poll(0.1)) is None or message.error():
                assert time.monotonic() < deadline
            return message.value()

        reading = pool.submit(read)
        [member] = kaas.wait_for_assignment(group="billing", topic="orders", members=1)
        assert member == Member("billing", member.member, "app", [("orders", 0), ("orders", 1)])
        kaas.produce("orders", [{"value": "first"}])
        assert reading.result() == b"first"
        for number, between in enumerate([kaas.clear, kaas.reset, kaas.reset, kaas.clear]):
            consumer.commit()
            between()
            assert kaas.records("orders") == []
            kaas.produce("orders", [{"value": str(number)}])
            assert read() == b"%d" % number


def test_records_come_back_as_they_were_produced(kaas: Kaas) -> None:
    now = int(time.time() * 1000)
    full = {"key": "a", "value": {"n": 1}, "partition": 1, "timestamp": now, "headers": {"trace": "7"}}
    kaas.produce("orders", [full, {"key": b"\0\xff", "value": None, "partition": 0}])
    first, second = kaas.records("orders")
    assert (first.key_bytes, first.value, first.value_bytes) == (b"\0\xff", None, None)
    assert second == Record(1, second.offset, now, "a", '{"n":1}', b"a", b'{"n":1}', {"trace": "7"})


def test_a_wait_blocks_no_other_thread(kaas: Kaas) -> None:
    hold = kaas.hold(api="Produce", topic="orders")
    with Producer({"bootstrap.servers": kaas.bootstrap}) as producer, ThreadPoolExecutor() as pool:
        waits = [pool.submit(kaas.records, "orders", count=1) for _ in range(3)]
        producer.produce("orders", "held")
        kaas.wait_for_hold(hold)
        with pytest.raises(KaasError, match="orders"):
            kaas.records("orders", count=1, timeout_ms=1)
        kaas.release(hold)
        assert [wait.result()[0].value for wait in waits] == ["held"] * 3


def test_a_fault_hits_only_its_aim(kaas: Kaas) -> None:
    kaas.add_fault(api="Produce", topic="orders", partition=0, client_id="app", nth=2, error="INVALID_RECORD")
    errors: list[KafkaError | None] = []
    for client in ["app", "other", "app", "app"]:
        with Producer({"bootstrap.servers": kaas.bootstrap, "client.id": client}) as producer:
            producer.produce("orders", "a", partition=0, on_delivery=lambda error, _: errors.append(error))
    assert [error is not None for error in errors] == [False, False, True, False]


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_process_can_call(kaas: Kaas) -> None:
    if (child := os.fork()) == 0:
        try:
            kaas.produce("orders", [{"value": "forked"}])
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    assert [record.value for record in kaas.records("orders")] == ["forked"]


def test_brokers_the_clock_and_the_end() -> None:
    kaas = Kaas(brokers=2, topics=[{"name": "brief", "config": {"retention.ms": "1h"}}])
    kaas.produce("brief", [{"value": "old"}])
    kaas.crash_broker(kaas.move_partition("brief", to=1))
    assert kaas.leader_of("brief") == 0
    kaas.start_broker(1)
    assert len(kaas.records("brief")) == 1
    kaas.advance_clock(2 * 3600_000)
    assert kaas.records("brief") == []

    kaas.add_fault(api="Registry", status=503)
    with pytest.raises(KaasError, match="never fired"):
        kaas.stop()
    assert not os.path.exists(kaas.data_folder)
    kaas.stop()
    with pytest.raises(KaasError, match="stopped"):
        kaas.logs()
