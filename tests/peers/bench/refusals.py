"""The figures that the report leaves out, because they would mislead."""

from .flatness import COMPILING_CORES
from .results import KAFKA, KAFKA_SYNCING, Results
from .workloads import is_saturated

COLD, SATURATED = "not warm", "saturated"
BUSY_SHARE = 0.9  # of all cores; beyond it, latency is mostly waiting for one
LATENCIES = ("p50_us", "p99_us", "p99.9_us", "read_p99_us")
# Their figures do not depend on the JIT compilers, or are about a new process.
UNWARMED = ("warm-up", "rest", "startup", "failover")


def refusal(results: Results, part: str, nodes: int, case: str, broker: str, key: str) -> str:
    """Why there is no such figure, or an empty string."""

    def median(key: str) -> float:
        return results.median(part, nodes, case, broker, key) or 0

    if broker in (KAFKA, KAFKA_SYNCING) and part not in UNWARMED:
        protocol = "TLS" if part == "tls" else "plaintext"
        was_flat = results.median("warm-up", nodes, protocol, KAFKA, "is_flat")
        if not was_flat or median("compiler_cores") > COMPILING_CORES:
            return COLD
    is_behind = is_saturated(median("offered"), median("requests_per_second"))
    is_busy = median("busy_share") > BUSY_SHARE
    return SATURATED if key in LATENCIES and (is_behind or is_busy) else ""


def reported(
    results: Results, part: str, nodes: int, case: str, broker: str, key: str
) -> float | None:
    """The median, unless it is refused."""
    figure = (part, nodes, case, broker, key)
    return None if refusal(results, *figure) else results.median(*figure)
