"""Tests that end badly, each in its own way, and one that must pass after them. python_test.ts reads the report."""

import os
import signal
import time

import pytest

from kaas_broker import Kaas


def test_wrong_call(kaas: Kaas) -> None:
    kaas.create_topic("evidence")
    kaas.add_fault(api="Fetch", lose_response=True)
    kaas.crash_broker(7)


def test_unfired(kaas: Kaas) -> None:
    kaas.add_fault(api="Produce", topic="invoice", lose_response=True)


def test_unfired_in_the_session(kaas_session: Kaas) -> None:
    kaas_session.hold(api="EndTxn")


def test_skipped(kaas: Kaas) -> None:
    kaas.add_fault(api="Produce", lose_response=True)
    pytest.skip()


def test_after_a_reset(kaas: Kaas) -> None:
    kaas.create_topic("evidence")


def test_ctrl_c(kaas: Kaas) -> None:
    kaas.add_fault(api="Produce", lose_response=True)
    # As a terminal does.
    os.killpg(0, signal.SIGINT)
    time.sleep(60)
