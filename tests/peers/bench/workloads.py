"""The produce loads. Each connection has one request in flight, with acks=all."""

from typing import NamedTuple

MIB = 1 << 20
PARTITIONS = 12
SEGMENT_BYTES = 64 * MIB
BUDGET_BYTES = 128 * MIB
SYNCING = "flush.messages=1"  # a topic config of Kafka
FEW_PARTITIONS = 50
# The loads of real client libraries.
PACED_RATE, PACED_RECORD_BYTES = 2_000, 1024
SPREAD_FEW, GROUPS = 30, 10


class Load(NamedTuple):
    name: str
    title: str
    connections: int
    request_bytes: int
    record_bytes: int
    partitions: int
    compression: str = ""

    def arguments(self) -> list[str]:
        """For `sordini bench`."""
        return [
            f"--connections={self.connections}",
            f"--request-bytes={self.request_bytes}",
            f"--record-bytes={self.record_bytes}",
            *([f"--compression={self.compression}"] if self.compression else []),
        ]


SINGLE = Load("single", "1 KiB, one in flight", 1, 1024, 1024, 1)
SMALL = Load("small", "64 x 4 KiB", 64, 4096, 4096, PARTITIONS)
MEDIUM = Load("medium", "16 x 100 KB", 16, 100_000, 1024, PARTITIONS)
LARGE = Load("large", "4 x 900 KB", 4, 900_000, 1024, PARTITIONS)
# Its size is before compression.
COMPRESSED = Load("compressed", "16 x 18 KB of zstd", 16, 18_000, 1024, PARTITIONS, "zstd")
BULK = (MEDIUM, LARGE)
LOADS = {load.name: load for load in (SINGLE, SMALL, MEDIUM, LARGE)}
# Requests per second of SMALL, where something else is the variable.
BACKGROUND_RATE = 5_000
FIXED_RUNS = 5


def is_saturated(offered: float, achieved: float) -> bool:
    """Beyond saturation, latency measures only how long the run was."""
    return achieved < 0.97 * offered
