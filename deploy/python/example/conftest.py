from pathlib import Path

import pytest


@pytest.fixture(scope="session")
def kaas_options() -> dict[str, object]:
    # The service runs through all tests, and `clear` keeps it connected.
    return {"fixtures": Path(__file__).with_name("fixtures"), "between_tests": "clear"}
