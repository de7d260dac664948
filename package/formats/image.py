"""A build context for the container image, with the Linux binaries in place of the sources."""

import re
from pathlib import Path

from .archive import File, below, program, tar_gz, tree
from .binary import ReleaseError
from .source import LICENSE, NOTICES, ROOT, VERSION, Release


def containerfile() -> File:
    """The last stage of the Containerfile."""
    whole = (ROOT / "Containerfile").read_text()
    stage = whole[whole.rindex("\nFROM ") + 1 :]
    built = "ARG TARGETARCH\nCOPY bin/$TARGETARCH/sordini"
    stage, count = re.subn(r"COPY --from=build \S+", built, stage)
    if count != 1:
        raise ReleaseError("Containerfile: expected one COPY --from=build, that of the binary")
    return File(stage.encode())


def make(release: Release) -> list[Path]:
    binaries = [binary for binary in release.binaries if binary.runs_on_debian]
    if not binaries:
        return []
    # Docker and Podman both look for this name.
    files = {"Dockerfile": containerfile(), **below("src/image", tree(ROOT / "src/image"))}
    files |= {"LICENSE": LICENSE, **below("package", NOTICES)}
    files |= {f"bin/{binary.debian_cpu}/sordini": program(binary.path) for binary in binaries}
    return [release.write(f"sordini-{VERSION}-image-context.tar.gz", tar_gz(files))]
