"""Tests of clients/python. tests/interop/wrappers.rs runs them with the source tree's package."""

import pytest

pytest_plugins = ["pytester"]


@pytest.fixture(autouse=True)
def plugins(monkeypatch: pytest.MonkeyPatch) -> None:
    """Loads the plugin in nested runs of pytest, as the wheel's entry point would."""
    monkeypatch.setenv("PYTEST_PLUGINS", "sordini.pytest_plugin")
