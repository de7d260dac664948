"""In-memory Kafka-compatible brokers for tests, with faults on demand."""

import os
from typing import Protocol

from . import _api, _server
from ._api import Fault, Node, Record, Refused, RestartFailed
from ._server import binary

__all__ = ["Broker", "Factory", "Fault", "Node", "Record", "Refused", "RestartFailed", "binary"]


class Broker(_api.Broker):
    """A broker or cluster for one test, with these topics; deleted at the end of `with`.

    `spec` takes all fields of `POST /v1/brokers`, such as `nodes`, `config` and `seed`. The first
    broker starts a server that ends with this process, unless `api` or `SORDINI_TEST_API` names
    a running one.
    """

    def __init__(self, *topics: str, api: str | None = None, **spec: object) -> None:
        if not (api or os.environ.get("SORDINI_TEST_API")):
            spec.setdefault("ttl", None)  # only a shared server outlives a killed test
        super().__init__(*topics, api=api or _server.api(), **spec)


class Factory(Protocol):
    """The type of the pytest fixture `sordini`."""

    def __call__(self, *topics: str, **spec: object) -> Broker:
        """Starts a broker that lasts until the end of the test."""
