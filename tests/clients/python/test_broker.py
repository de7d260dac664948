"""Each method of Broker, against a real server."""

import json
import socket
import threading
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, TopicPartition
from requests_by_hand import api_versions
from sordini import Broker, Factory, Refused, RestartFailed


def test_nth_and_chance_reach_the_broker_and_the_log_shows_the_requests(sordini: Factory) -> None:
    broker = sordini(seed=3)
    fault = broker.fault("disconnect", api="ApiVersions", client="app", nth=2, note="the second")
    assert [api_versions(broker.bootstrap) for _ in range(3)] == [True, False, True]
    assert fault.hits() == 1
    lines = [line for line in broker.log() if line.get("client") == "app"]
    assert [line["api"] for line in lines] == ["ApiVersions"] * 3
    assert broker.log(after=10**9) == []
    assert broker.report()["faults"][0]["fault"]["note"] == "the second"
    assert "<html" in broker.timeline()

    fault = broker.fault("disconnect", api=["ApiVersions", "Metadata"], chance=0.5, times=0)
    answered = [api_versions(broker.bootstrap) for _ in range(40)]
    assert 0 < answered.count(False) == fault.hits() < 40
    fault.end()

    broker.fault("disconnect", times=0, total=2)
    assert [api_versions(broker.bootstrap, name) for name in "abc"] == [False, False, True]
    broker.fault("disconnect", for_="5m")
    assert [api_versions(broker.bootstrap) for _ in range(3)] == [False] * 3
    broker.calm()
    assert api_versions(broker.bootstrap)


def test_a_rejected_request_says_why(sordini: Factory) -> None:
    with pytest.raises(Refused, match="unknown field `topik`") as refused:
        sordini().fault("disconnect", topik="orders")
    assert refused.value.status == 400
    assert refused.value.message.startswith("unknown field `topik`")
    assert json.loads(str(refused.value))["error"] == refused.value.message


def test_records_keep_their_text_and_bytes(sordini: Factory) -> None:
    broker = sordini("orders:2")
    headers = {"text": "é", "none": None, "bytes": b"\xfe"}
    binary = {"key": b"\xff", "value": b"\x00\xff", "headers": headers}
    broker.produce("orders", "naïve\u2028", b"", None, binary, key="k", partition=1)
    assert [
        (r.partition, r.offset, r.key, r.value, r.headers) for r in broker.records("orders")
    ] == [
        (1, 0, "k", "naïve\u2028", {}),
        (1, 1, "k", "", {}),
        (1, 2, "k", None, {}),
        (1, 3, b"\xff", b"\x00\xff", headers),
    ]
    broker.act("hang", topic="orders", partition=0)
    assert len(broker.records("orders")) == 4
    assert len(broker.records("orders", isolation="read_uncommitted")) == 5
    broker.reset()
    assert broker.records("orders") == []


def test_waiting_for_a_group_ends_with_its_commit_or_names_the_lag(sordini: Factory) -> None:
    broker, group = sordini("orders:1"), "a/b c?"
    broker.produce("orders", "1", "2")
    with pytest.raises(TimeoutError, match="lag of 2"):
        broker.wait_for_group(group, "orders", timeout=0.1)
    with pytest.raises(TimeoutError, match="topics"):
        broker.wait_for_group(group, timeout=0.1)

    consumer = Consumer({"bootstrap.servers": broker.bootstrap, "group.id": group})
    commit = {"offsets": [TopicPartition("orders", 0, 2)], "asynchronous": False}
    # Later than the first request's wait, by the end of which the group is still unknown.
    later = threading.Timer(1.2, consumer.commit, kwargs=commit)
    later.start()
    broker.wait_for_group(group, timeout=60)
    later.join()
    consumer.close()


def test_the_named_actions_act_on_a_cluster(sordini: Factory) -> None:
    broker = sordini("orders:1:3", nodes=3)
    assert broker.bootstrap.split(",") == [node.bootstrap for node in broker.nodes]
    broker.move_leader("orders", 0, to=2)
    broker.move_coordinator("billing", to=3)
    broker.cut(1, 2)
    broker.heal(1, 2)
    broker.cut(1, for_="5m")
    broker.heal()
    broker.stop(1)
    assert [node.running for node in broker.nodes] == [False, True, True]
    broker.start(1)
    broker.crash(3, for_="5m")
    assert [node.running for node in broker.nodes] == [True, True, False]
    broker.calm()
    assert all(node.running for node in broker.nodes)


def test_a_restart_holds_the_request_until_the_callback_returns(sordini: Factory) -> None:
    broker, restarts = sordini(), []
    broker.on_restart(lambda: restarts.append(api_versions(broker.bootstrap, "other")), "app*")
    broker.fault("restart", api="ApiVersions", times=0)
    assert not api_versions(broker.bootstrap)
    assert restarts == [True]
    broker.end_restarts()
    assert api_versions(broker.bootstrap)
    assert restarts == [True]


def test_a_failed_restart_interrupts_a_wait_and_fails_the_block() -> None:
    with pytest.raises(RestartFailed, match="ZeroDivisionError"), Broker("orders:1") as broker:
        broker.produce("orders", "unread")
        broker.on_restart(lambda: 1 / 0)
        broker.fault("restart", api="ApiVersions")
        api_versions(broker.bootstrap)
        with pytest.raises(RestartFailed):
            broker.wait_for_group("billing", "orders", timeout=600)
    with pytest.raises(Refused):
        broker.log()


@pytest.fixture
def closed_port() -> Iterator[str]:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


def test_a_proxy_is_not_used_for_loopback(
    monkeypatch: pytest.MonkeyPatch, closed_port: str
) -> None:
    monkeypatch.setenv("http_proxy", closed_port)
    monkeypatch.delenv("no_proxy", raising=False)
    monkeypatch.delenv("NO_PROXY", raising=False)
    with Broker() as broker:
        api = broker.url.split("/v1/")[0]
        Broker(api=api.replace("127.0.0.1", "localhost")).end()


def test_a_missing_server_is_named(monkeypatch: pytest.MonkeyPatch, closed_port: str) -> None:
    monkeypatch.setenv("SORDINI_TEST_API", closed_port)
    with pytest.raises(OSError, match=f"{closed_port}.*is `sordini test` running"):
        Broker()
