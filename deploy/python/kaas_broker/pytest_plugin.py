"""The fixture `kaas`. A session has one process, and so has each worker of xdist."""

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import Kaas, KaasError

_IN_USE = pytest.StashKey[Kaas]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--kaas-keep", action="store_true", help="keep the brokers' data of each failed test")


@pytest.fixture(scope="session")
def kaas_options() -> dict[str, Any]:
    """The arguments of `Kaas`. Override this fixture in your top conftest.py."""
    return {}


@pytest.fixture(scope="session")
def kaas_session(kaas_options: dict[str, Any]) -> Iterator[Kaas]:
    """The brokers without a reset, for fixtures that outlive a test."""
    with Kaas(**kaas_options) as brokers:
        yield brokers


@pytest.fixture
def kaas(kaas_session: Kaas, request: pytest.FixtureRequest) -> Iterator[Kaas]:
    """Kafka-compatible brokers, which are reset after the test."""
    request.node.stash[_IN_USE] = kaas_session
    yield kaas_session
    kaas_session.reset()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    # After the teardown, the data is gone.
    if report.failed and report.when != "teardown" and _IN_USE in item.stash and item.config.getoption("kaas_keep"):
        try:
            text = f"To see this test's data in the console, run:\n{item.stash[_IN_USE].keep().command}"
        except KaasError as error:
            text = f"The data could not be kept: {error}"
        report.sections.append(("kaas", text))
    return report
