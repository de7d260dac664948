"""The behaviour of Kafka that mirrors rely on, and that its documentation does not promise."""

import signal
import socket
import ssl
import struct
from contextlib import closing
from typing import Any

from brokers import receive
from confluent_kafka import admin
from kafka.protocol.admin import DescribeUserScramCredentialsRequest
from kafka.protocol.consumer import FetchRequest, ListOffsetsRequest
from kafka.protocol.sasl import SaslAuthenticateRequest, SaslHandshakeRequest
from launcher import HOST

from .side import PASSWORD, UNCOMMITTED, Acl, Message, fence, on_cluster, results
from .source import APP, PROBE, Source, acls_of_app
from .steps import PATIENCE, expect, expect_equal, say, until

PREFIX = "probe."
CONSUMER, DEBUGGER = -1, -2


class Link:
    """A connection of the user PROBE to broker 1."""

    def __init__(self, source: Source) -> None:
        tls = ssl.create_default_context(cafile=source.security.client["ssl.ca.location"])
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        plain = socket.create_connection((HOST, source.ports[1]), PATIENCE)
        self.socket = tls.wrap_socket(plain, server_hostname=HOST)
        self.response = b""
        self.ask(SaslHandshakeRequest[1](mechanism="PLAIN"))
        login = SaslAuthenticateRequest[1](auth_bytes=f"\0{PROBE}\0{PASSWORD}".encode())
        expect_equal("the login's error", self.ask(login).error_code, 0)

    def ask(self, request: Any) -> Any:  # noqa: ANN401 (classes that kafka-python generates)
        request.with_header()
        self.socket.sendall(request.encode(header=True, framed=True))
        self.response = receive(self.socket, struct.unpack(">i", receive(self.socket, 4))[0])
        return request.header.get_response_class().decode(self.response, header=True)

    def close(self) -> None:
        self.socket.close()

    def end(self, topic: str, replica_id: int) -> tuple[int, int]:
        """The error code and the latest offset of partition 0."""
        kind = ListOffsetsRequest.ListOffsetsTopic
        partition = kind.ListOffsetsPartition(
            partition_index=0, current_leader_epoch=-1, timestamp=-1
        )
        topics = [kind(name=topic, partitions=[partition])]
        request = ListOffsetsRequest[5](replica_id=replica_id, isolation_level=0, topics=topics)
        [found] = self.ask(request).topics[0].partitions
        return found.error_code, found.offset

    def fetch(self, session: int, epoch: int, offsets: dict[str, int]) -> Any:  # noqa: ANN401
        kind = FetchRequest.FetchTopic

        def at(offset: int) -> object:
            return kind.FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=1000)

        topics = [kind(topic=name, partitions=[at(offset)]) for name, offset in offsets.items()]
        keys = {"session_id": session, "session_epoch": epoch, "topics": topics}
        return self.ask(FetchRequest[11](max_wait_ms=100, min_bytes=1, **keys))


def create_on_first(source: Source, topic: str) -> None:
    new = admin.NewTopic(topic, 1, replica_assignment=[list(source.ports)])
    results(source.admin.create_topics([new]))
    until(f"{topic} has a leader", lambda: source.ends(topic))


def log_end(source: Source, link: Link) -> None:
    topic = f"{PREFIX}end"
    create_on_first(source, topic)
    source.write(APP, topic, "abc")
    expect_equal("without an ACL", link.end(topic, DEBUGGER), (29, -1))
    source.add_acls([Acl(PROBE, "DESCRIBE", "TOPIC", topic)])
    until("Describe suffices", lambda: link.end(topic, DEBUGGER) == (0, 3))
    if len(source.ports) == 1:
        say("skipped: one broker's log end does not differ from its high watermark")
        return
    source.running[2].send_signal(signal.SIGSTOP)
    try:
        first = {"bootstrap.servers": f"{HOST}:{source.ports[1]}", "acks": 1}
        source.write(APP, topic, "de", first)
        ends = [link.end(topic, replica_id) for replica_id in (CONSUMER, DEBUGGER)]
    finally:
        source.running[2].send_signal(signal.SIGCONT)
    expect_equal("the high watermark and the log end", ends, [(0, 3), (0, 5)])
    say("ListOffsets with replica ID -2 gives the log end to a user with only Describe")


def denial(source: Source) -> None:
    topic = f"{PREFIX}fenced"
    source.create(topic, 1)
    committing, aborting = (
        source.open_transaction(APP, f"{PREFIX}{name}", Message(topic, 0, b"", name.encode()))
        for name in ("committed", "aborted")
    )
    source.add_acls([fence(topic)])
    until("the ACL denies a producer", lambda: source.is_denied(APP, topic))
    [end] = source.ends(topic)
    committing.commit_transaction()
    aborting.abort_transaction()
    until("both markers are written", lambda: source.ends(topic) == [end + 2])
    source.write("admin", topic, ["super"])
    for isolation, values in (
        ("read_committed", [b"committed", b"super"]),
        (UNCOMMITTED, [b"committed", b"aborted", b"super"]),
    ):
        found = [one.value for one in source.read([topic], isolation, APP)[topic, 0]]
        expect_equal("the records", [value for value in found if value != b"probe"], values)
    say("denying Write to User:* stops producers, but not markers, super users or readers")


def scram(source: Source, link: Link) -> None:
    source.add_acls([on_cluster(PROBE, "ALL")])
    kind = DescribeUserScramCredentialsRequest
    request = kind[0](users=[kind.UserName(name=APP)])
    until("users are described", lambda: link.ask(request).error_code == 0)
    # The name, one mechanism with its iterations, and three empty lists of tagged fields.
    described = link.response[link.response.index(APP.encode()) + len(APP) :]
    expect_equal("all about a user", described[-9:], struct.pack(">bbi3x", 2, 2, 4096))
    expect(len(described) <= 12, f"there is more: {described!r}")
    log = "__cluster_metadata"
    source.add_acls([Acl(PROBE, "READ", "TOPIC", log)])
    until("a broker has no metadata log to give", lambda: link.end(log, DEBUGGER) == (3, -1))
    expect_equal("its fetch", link.fetch(0, -1, {log: 0}).responses[0].partitions[0].error_code, 3)
    say("a broker reveals only a SCRAM user's mechanism and iterations")


def session(source: Source, link: Link) -> None:
    topic = f"{PREFIX}idle"
    source.add_acls([Acl(PROBE, "READ", "TOPIC", topic)])
    create_on_first(source, topic)
    source.write(APP, topic, "abcdef")
    number = link.fetch(0, 0, {topic: 6}).session_id
    expect(number, "Kafka has created no fetch session")
    expect_equal("an idle session's response", list(link.fetch(number, 1, {}).responses), [])
    source.trim(topic, 0, 4)
    partitions = [one for t in link.fetch(number, 2, {}).responses for one in t.partitions]
    expect_equal("the log starts", [one.log_start_offset for one in partitions], [4])
    expect_equal("the next response", list(link.fetch(number, 3, {}).responses), [])
    say("a fetch session reports, once, that an idle partition's log start has moved")


def run(source: Source) -> None:
    source.add_acls(acls_of_app(PREFIX))
    with closing(Link(source)) as link:
        log_end(source, link)
        denial(source)
        session(source, link)
        if source.has_user_apis:
            scram(source, link)
