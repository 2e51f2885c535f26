"""One service runs through all tests, as it would in production."""

from collections.abc import Iterator

import pytest

from kaas_broker import Kaas
from shop import Billing

ORDER = {"key": "order-1", "value": {"cents": 1999}}


@pytest.fixture(scope="session", autouse=True)
def billing(kaas_session: Kaas) -> Iterator[Billing]:
    with Billing(kaas_session.bootstrap) as service:
        kaas_session.wait_for_assignment(group="billing")
        yield service


def bills_an_order(kaas: Kaas) -> None:
    kaas.produce("orders", [ORDER])
    kaas.wait_until_idle()
    assert {invoice.key for invoice in kaas.records("invoices", count=1, timeout_ms=5000)} == {"order-1"}


def test_a_refused_invoice_is_sent_again(kaas: Kaas) -> None:
    kaas.add_fault(api="Produce", topic="invoices", times=2, error="UNKNOWN_SERVER_ERROR")
    bills_an_order(kaas)


def test_a_rebalance_before_the_commit_repeats_the_invoice_with_its_key(kaas: Kaas) -> None:
    kaas.hold(api="OffsetCommit", group="billing")
    kaas.produce("orders", [ORDER])
    kaas.wait_for_hold()
    kaas.evict("billing")
    kaas.release()
    kaas.wait_until_idle()
    assert [invoice.key for invoice in kaas.records("invoices")] == ["order-1", "order-1"]


def test_no_failure_loses_an_order(kaas: Kaas) -> None:
    kaas.each_failure(lambda: bills_an_order(kaas))


def test_only_each_failure_finds_the_planted_bug(kaas: Kaas, billing: Billing, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(billing, "commits_before_the_write", True)
    bills_an_order(kaas)
    with pytest.raises(AssertionError, match=r'kaas.add_fault\(api="Produce", topic="invoices".*UNKNOWN_SERVER_ERROR'):
        kaas.each_failure(lambda: bills_an_order(kaas))
