"""What a fixture needs from outside a broker: a log directory of Kafka, and a damaged journal."""

# mypy: disable-error-code="import-untyped"

import re
import struct
import sys
import uuid
from pathlib import Path

from kafka.record.memory_records import MemoryRecordsBuilder

HARD_STATE, LOG_CREATE = 4, 5
FIRST_SEGMENT = "00000000000000000000.log"


def segment(folder: Path, timestamp: int, values: list[bytes]) -> None:
    builder = MemoryRecordsBuilder(magic=2, compression_type=0, batch_size=1 << 20)
    for value in values:
        builder.append(timestamp, None, value, [])
    builder.close()
    folder.mkdir(parents=True)
    (folder / FIRST_SEGMENT).write_bytes(builder.buffer())


def kafka_directory(root: Path, topic: str, timestamp: int, values: list[bytes]) -> None:
    """Writes the directory of a Kafka node that has one partition, with retention.ms=-1."""

    def text(value: str) -> bytes:
        return bytes([len(value) + 1]) + value.encode()

    topic_id, node = uuid.uuid4().bytes, b"\2" + struct.pack(">i", 1)
    # The fields of TopicRecord, PartitionRecord and ConfigRecord, by their API key.
    fields = {
        2: text(topic) + topic_id,
        3: bytes(4) + topic_id + node + node + b"\1\1" + bytes(12),
        4: b"\2" + text(topic) + text("retention.ms") + text("-1"),
    }
    records = [bytes([1, key, 0]) + body + b"\0" for key, body in fields.items()]
    segment(root / "__cluster_metadata-0", timestamp, records)
    segment(root / f"{topic}-0", timestamp, values)
    properties = "version=1\nnode.id=1\ncluster.id=AAECAwQFBgcICQoLDA0ODw\n"
    (root / "meta.properties").write_text(properties)


def damage_journal(data: Path, pattern: bytes) -> None:
    """Inverts the byte that follows each match in the journal."""
    found = 0
    for file in (data / "journal").glob("*.journal"):
        content = bytearray(file.read_bytes())
        for end in [match.end() for match in re.finditer(pattern, content, re.DOTALL)]:
            content[end] ^= 0xFF
            found += 1
        file.write_bytes(content)
    if not found:
        sys.exit(f"the journal of {data} has no {pattern!r}; run this again")


def frame(kind: int, log: bytes) -> bytes:
    """The pattern of a frame's header from its kind on (docs/internals/journal.md)."""
    return bytes([kind]) + rb"\x00{3}..\x00{6}" + log + rb"\x00{20}"


def damage_hard_state(data: Path, partition: str) -> None:
    """Damages the HardState frames of a partition."""
    create = frame(LOG_CREATE, b"(.{8})") + b".{16}" + re.escape(partition.encode())
    journal = b"".join(file.read_bytes() for file in (data / "journal").glob("*.journal"))
    created = re.search(create, journal, re.DOTALL)
    if created is None:
        sys.exit(f"the journal of {data} does not create {partition}; run this again")
    damage_journal(data, frame(HARD_STATE, re.escape(created[1])))
