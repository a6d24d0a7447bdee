"""The pytest fixture `scheduler`. Load it with pytest_plugins = ["delay_scheduler.testing.fixture"]."""

import sys
from collections.abc import Iterator
from typing import Any

import pytest

from ._scheduler import DevScheduler


@pytest.fixture
def scheduler_options() -> dict[str, Any]:
    """The arguments of DevScheduler. Override this fixture to set them."""
    return {}


@pytest.fixture
def scheduler(scheduler_options: dict[str, Any]) -> Iterator[DevScheduler]:
    """A new scheduler and broker for each test, with a clock that the test moves forward."""
    with DevScheduler(**scheduler_options) as started:
        yield started
        sys.stderr.write(started.log())  # pytest shows it if the test has failed.
