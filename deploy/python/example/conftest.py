from pathlib import Path

import pytest


@pytest.fixture(scope="session")
def kaas_options() -> dict[str, object]:
    return {"fixtures": Path(__file__).with_name("fixtures")}
