"""Each test begins with the two orders in fixtures/orders.jsonl."""

import time
from collections.abc import Callable
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition

from kaas_broker import Kaas
from shop import Billing, Checkout

FIXTURE_ORDERS = [("order-1", 10), ("order-2", 20)]
DAY_MS = 24 * 60 * 60 * 1000


@pytest.fixture
def checkout(kaas: Kaas) -> Checkout:
    return Checkout(kaas.bootstrap)


def repeat(step: Callable[[], None], until: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 30
    while not until():
        assert time.monotonic() < deadline, "timed out"
        step()


def bill_all(kaas: Kaas, checkout: Checkout) -> Billing:
    """Empties the outbox, and bills up to a last order that marks the end."""
    repeat(checkout.send_outbox, until=lambda: not checkout.outbox)
    checkout.place("last", 0)
    repeat(checkout.send_outbox, until=lambda: not checkout.outbox)
    with closing(Billing(kaas.bootstrap)) as billing:
        repeat(billing.step, until=lambda: ("last", 0) in billing.charges)
    billing.charges.remove(("last", 0))
    return billing


def test_a_refused_order_is_sent_again(kaas: Kaas, checkout: Checkout) -> None:
    kaas.add_fault(api="Produce", topic="orders", error="UNKNOWN_SERVER_ERROR", times=2)
    checkout.place("order-3", 30)
    assert bill_all(kaas, checkout).charges == [*FIXTURE_ORDERS, ("order-3", 30)]


def test_an_order_that_is_stored_twice_is_charged_once(kaas: Kaas, checkout: Checkout) -> None:
    kaas.add_fault(api="Produce", error="REQUEST_TIMED_OUT", applied=True, times=1)
    checkout.place("order-3", 30)
    assert bill_all(kaas, checkout).charges == [*FIXTURE_ORDERS, ("order-3", 30)]


def test_an_order_outlasts_a_crash_of_the_leader(kaas: Kaas, checkout: Checkout) -> None:
    leader = kaas.leader_of("orders")
    kaas.crash_broker(leader)
    checkout.place("order-3", 30)
    kaas.start_broker(leader)
    assert bill_all(kaas, checkout).charges == [*FIXTURE_ORDERS, ("order-3", 30)]


def test_a_failed_commit_is_repeated(kaas: Kaas) -> None:
    kaas.add_fault(api="OffsetCommit", error="UNKNOWN_SERVER_ERROR")
    with closing(Billing(kaas.bootstrap)) as billing:
        repeat(billing.step, until=lambda: billing.charges == FIXTURE_ORDERS)
        kaas.clear_faults()
        repeat(billing.step, until=lambda: not billing.has_uncommitted)
    with closing(Consumer({"bootstrap.servers": kaas.bootstrap, "group.id": "billing"})) as observer:
        assert observer.committed([TopicPartition("orders", 0)])[0].offset == 2


def test_expired_orders_are_counted(kaas: Kaas, checkout: Checkout) -> None:
    kaas.advance_clock(2 * DAY_MS)
    billing = bill_all(kaas, checkout)
    assert (billing.charges, billing.expired) == ([], 2)
