"""SeaweedFS, and requests to it without a broker."""

import os
import re
import time
from pathlib import Path
from urllib.parse import quote

from ..children import spawn
from ..cluster import free_port
from ..errors import BenchError
from .commands import output, until

SCRIPT = Path(__file__).parents[3] / "clients/seaweedfs.sh"
PARALLEL_GETS = 8


class Store:
    def __init__(self, directory: Path) -> None:
        self.said = directory / "output"
        with self.said.open("wb") as said:
            ports = [str(free_port()) for _ in range(8)]
            self.process = spawn([str(SCRIPT), "run", str(directory), *ports], said)
        self.variables: dict[str, str] = {}

    def wait_until_ready(self) -> None:
        until("SeaweedFS", lambda: self.said.read_text().endswith("\n"))
        self.variables = dict(re.findall(r"(AWS_\w+)=(\S+)", self.said.read_text()))
        if not self.variables:
            raise BenchError(self.said.read_text())

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def curl(self, *arguments: str) -> str:
        user = "{AWS_ACCESS_KEY_ID}:{AWS_SECRET_ACCESS_KEY}".format_map(self.variables)
        options = "-qfsS --noproxy * --aws-sigv4 aws:amz:us-east-1:s3"
        header = "x-amz-content-sha256: UNSIGNED-PAYLOAD"
        return output("curl", *options.split(), "-u", user, "-H", header, *arguments)

    def get_rate(self, prefix: str, seconds: float, block: int = 0) -> float:
        """Bytes per second of parallel GETs of the first thousand objects below a prefix.

        With `block`, each request reads only so many bytes.
        """
        bucket = f"{self.variables['AWS_ENDPOINT_URL']}/bucket"
        listing = self.curl(f"{bucket}?prefix={quote(prefix, safe='')}")
        objects = re.findall(r"<Key>(.*?)</Key>.*?<Size>(\d+)</Size>", listing)
        options = ["-Z", "--parallel-immediate", "--parallel-max", str(PARALLEL_GETS)]
        if block:
            # Repeated, so that the start of curl does not count.
            objects = ([(key, block) for key, size in objects if int(size) > block] * 256)[:256]
            options += ["--range", f"0-{block - 1}"]
            if not objects:
                raise BenchError("the objects are too small: raise --history or --budget")
        urls = [word for key, _ in objects for word in (f"{bucket}/{key}", "-o", os.devnull)]
        since, total = time.monotonic(), 0
        while time.monotonic() - since < seconds:
            self.curl(*options, *urls)
            total += sum(int(size) for _, size in objects)
        return total / (time.monotonic() - since)
