"""The fixture `kaas`. A session has one process, and so has each worker of xdist.

pytest loads this into every run in the environment, so it uses nothing that pytest 6.2 or pluggy 0.13 lacks.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import Kaas, KaasError

_BETWEEN_TESTS = {"reset": Kaas.reset, "clear": Kaas.clear}
_in_use: dict[pytest.Item, Kaas] = {}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--kaas-keep", action="store_true", help="keep the brokers' data of each failed test")


@pytest.fixture(scope="session")
def kaas_options() -> dict[str, Any]:
    """The arguments of `Kaas`, and `between_tests`. Override this fixture in your top conftest.py."""
    return {}


@pytest.fixture(scope="session")
def kaas_session(kaas_options: dict[str, Any]) -> Iterator[Kaas]:
    """The brokers without a reset, for fixtures that outlive a test."""
    with Kaas(**{name: value for name, value in kaas_options.items() if name != "between_tests"}) as brokers:
        yield brokers
        _forget_unfired(brokers)


@pytest.fixture
def kaas(kaas_session: Kaas, kaas_options: dict[str, Any], request: pytest.FixtureRequest) -> Iterator[Kaas]:
    """Kafka-compatible brokers. After the test they are reset, or cleared if `between_tests` is "clear"."""
    between_tests = kaas_options.get("between_tests", "reset")
    if between_tests not in _BETWEEN_TESTS:
        raise ValueError(f'between_tests is {between_tests!r}, expected "reset" or "clear"')
    _in_use[request.node] = kaas_session
    yield kaas_session
    del _in_use[request.node]
    _forget_unfired(kaas_session)
    _BETWEEN_TESTS[between_tests](kaas_session)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Runs after a test that has passed, and still counts as the test: in a teardown, this would be an ERROR."""
    __tracebackhide__ = True
    if (brokers := _brokers_of(item)) and (unfired := _forget_unfired(brokers)):
        pytest.fail(unfired, pytrace=False)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    report = (yield).get_result()
    # After the teardown, the data is gone.
    if report.passed or report.when == "teardown" or not (brokers := _brokers_of(item)):
        return
    # This may explain a failure, and must not be blamed on the next test.
    if unfired := _forget_unfired(brokers):
        report.sections.append(("kaas faults", unfired))
    if report.failed and item.config.getoption("kaas_keep"):
        try:
            text = f"To see this test's data in the console, run:\n{brokers.keep().command}"
        except KaasError as error:
            text = f"The data could not be kept: {error}"
        report.sections.append(("kaas", text))


def _brokers_of(item: pytest.Item) -> Kaas | None:
    # `funcargs` lacks the fixtures that a test gets from `getfixturevalue`.
    return _in_use.get(item) or (getattr(item, "funcargs", None) or {}).get("kaas_session")


def _forget_unfired(brokers: Kaas) -> str | None:
    """Returns the complaint about faults that never fired. A teardown drops it, since it is left only by Ctrl-C."""
    try:
        brokers.check_faults()
    except KaasError as error:
        return str(error)
    return None
