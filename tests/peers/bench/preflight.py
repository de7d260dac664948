"""What precedes a run: finding the programs, checking the machine, and describing both."""

import hashlib
import os
import resource
import shlex
import shutil
import subprocess
import sys
import time
from importlib.metadata import version
from pathlib import Path

import brokers

from . import kafka, machine, mirror_maker, proc, volume
from .errors import BenchError
from .options import FULL_SECONDS, ROOT, THREE_NODES, WITH_KAFKA, Options
from .parts import rates
from .results import Results
from .workloads import PARTITIONS, SEGMENT_BYTES


def needs_java(options: Options) -> bool:
    parts = {"tools", "shares", "partitions"} if options.alone else WITH_KAFKA
    return bool(parts & set(options.only))


def require(tool: str, remedy: str) -> None:
    if not shutil.which(tool):
        raise BenchError(f"{tool} is not on the PATH; {remedy}")


def programs(options: Options) -> tuple[Path, Path]:
    """Builds and downloads what is missing. Returns the broker and the client."""
    require("openssl", "install it")
    require("findmnt", "install util-linux")
    require("setpriv", "install util-linux")
    if needs_java(options):
        remedy = "use --alone without `tools`, `shares` and `partitions`"
        require("java", f"install Java 25 or newer, or {remedy}")
        if "partitions" in options.only:
            require("javac", "install a JDK, or leave `partitions` out")
        if not any(kafka.JARS.glob("kafka_2.13-*.jar")):
            require("mvn", "install Maven, which downloads Kafka")
            brokers.fetch_kafka(kafka.JARS)
        if "mirror" in options.only:
            require("mvn", "install Maven, which downloads MirrorMaker, or leave `mirror` out")
            mirror_maker.fetch()
    program = options.program or ROOT / "target" / "release" / "sordini"
    if options.program is None:
        require("cargo", "install Rust, or name a binary with --program")
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
    client = options.client or program
    for file in (program, client):
        if not file.is_file() or not os.access(file, os.X_OK):
            raise BenchError(f"{file} is not an executable file; name a sordini binary")
    usage = subprocess.run([client, "bench", "--help"], capture_output=True, text=True).stdout
    if "--limits-only" not in usage:
        raise BenchError(f"{client} cannot send the load; name a current sordini with --client")
    # Kafka keeps the files of every partition open.
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return program, client


def validity(options: Options) -> str:
    """Refuses a busy machine, or returns why the results are not valid."""
    if options.allow_busy:
        return "`--allow-busy` skipped the check for an idle machine"
    if cause := machine.busy(options.directory):
        raise BenchError(
            f"the machine is busy: {cause}. Wait for that work to end, or pass --allow-busy for "
            "results that are marked as not valid"
        )
    return ""


def identify(program: Path) -> str:
    with program.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()[:12]
    return f"{machine.first_line(program, '--version')}, `{program}`, SHA-256 {digest}"


def empty_results(options: Options, program: Path, client: Path) -> Results:
    results = Results(invalid=validity(options), is_cloud=options.cloud)
    if options.seconds < FULL_SECONDS:
        results.caveats.append(f"**Shortened:** loads ran for {options.seconds:g} s, not a minute.")
    has_device = options.cloud or proc.disk(options.directory)
    device = "the block device" if has_device else "the brokers' /proc/PID/io"
    results.environment = {
        "date": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
        "command": f"`{shlex.join(['tests/peers/bench.sh', *sys.argv[1:]])}`",
        **machine.describe(options.directory),
        "bytes written": f"counted by {device}",
        "Sordini": identify(program),
        "client": identify(client),
        "durations": f"{options.seconds:g} s per load, "
        f"{rates.seconds(options):g} s per fixed rate, each after {options.lead_in:g} s unmeasured;"
        f" rounds: {options.rounds}",
        "topics": f"{PARTITIONS} partitions (one for one request in flight), a replica on every "
        f"node, `acks=all`, `segment.bytes={SEGMENT_BYTES}`, "
        f"`retention.bytes={options.retention_mib << 20}`",
    }
    if options.cloud:
        results.environment["file system"] = volume.DESCRIPTION
    if needs_java(options):
        results.environment["Kafka"] = (
            f"{kafka.version()}, {machine.first_line('java', '-version')}, "
            f"`{' '.join([*kafka.BROKER_HEAP, *kafka.JVM])}`, logging at WARN"
        )
    if THREE_NODES & set(options.only):
        results.environment["librdkafka"] = f"confluent-kafka {version('confluent-kafka')}"
    return results
