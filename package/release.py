#!/usr/bin/env python3
"""Packages built binaries, one per platform, without cargo. See docs/internals/releasing.md."""

import argparse
import hashlib
import shutil
import sys
import tempfile
from pathlib import Path

from formats import archive, clients, deb, image, tarball
from formats.binary import Binary, ReleaseError
from formats.source import ROOT, Release

FORMATS = {
    "tarball": tarball.make,
    "deb": deb.make,
    "wheel": clients.make_wheels,
    "npm": clients.make_npm,
    "jar": clients.make_jar,
    "image": image.make,
}
CHECKSUMS = "SHA256SUMS"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("binaries", nargs="+", type=Path, metavar="BINARY", help="its header names its platform")
    add("--out", type=Path, default=ROOT / "target/packages", help="default: target/packages")
    add("--only", action="append", choices=FORMATS, help="make this format; may be repeated")
    add("--host-binary", type=Path, help="writes the manual pages, if no BINARY runs here")
    add("--fast", action="store_true", help="compress less")
    return parser.parse_args()


def write_checksums(out: Path, made: list[Path]) -> None:
    """Lists the new packages, and those of earlier runs that are still there."""
    file = out / CHECKSUMS
    earlier = [line[66:] for line in file.read_text().splitlines()] if file.exists() else []
    names = sorted(name for name in {*earlier, *(p.name for p in made)} if (out / name).is_file())
    sums = [hashlib.sha256((out / name).read_bytes()).hexdigest() for name in names]
    file.write_text("".join(f"{sums[index]}  {name}\n" for index, name in enumerate(names)))


def main() -> None:
    arguments = parse_arguments()
    if arguments.fast:
        archive.level = 1
    binaries = sorted((Binary.read(path) for path in arguments.binaries), key=lambda b: b.platform)
    platforms = [binary.platform for binary in binaries]
    if len(set(platforms)) < len(platforms):
        raise ReleaseError(f"expected one binary per platform, got {', '.join(platforms)}")
    for binary in binaries:
        print(f"{binary.path}: {binary.platform}, {binary.requirement}", file=sys.stderr)

    # A failed run leaves no partial package in the output directory.
    with tempfile.TemporaryDirectory() as stage:
        release = Release(binaries, arguments.host_binary, Path(stage))
        release.check_version()
        staged: list[Path] = []
        for name in dict.fromkeys(arguments.only or FORMATS):
            print(f"making the {name}", file=sys.stderr)
            packages = FORMATS[name](release)
            if arguments.only and not packages:
                raise ReleaseError(f"the {name} needs a Linux binary that is static or uses glibc")
            staged += packages
        arguments.out.mkdir(parents=True, exist_ok=True)
        made = [Path(shutil.move(path, arguments.out / path.name)) for path in staged]
    write_checksums(arguments.out, made)
    for path in made:
        print(f"{path.stat().st_size / 1e6:6.1f} MB  {path}")


if __name__ == "__main__":
    try:
        main()
    except (ReleaseError, OSError) as error:
        sys.exit(f"release.py: {error}")
