"""Writes tar and zip files whose bytes depend only on their entries and on SOURCE_DATE_EPOCH."""

import gzip
import io
import os
import stat
import tarfile
import time
import zipfile
from pathlib import Path, PurePosixPath
from typing import NamedTuple

# Zip has no dates before 1980.
MTIME = max(int(os.environ.get("SOURCE_DATE_EPOCH") or time.time()), 315_532_800)
level = 6


class File(NamedTuple):
    content: bytes
    mode: int = 0o644


Files = dict[str, File]


def copy(path: Path) -> File:
    return File(path.read_bytes(), 0o755 if path.stat().st_mode & stat.S_IXUSR else 0o644)


def program(path: Path) -> File:
    """Downloaded binaries have often lost their mode."""
    return File(path.read_bytes(), 0o755)


def tree(directory: Path, pattern: str = "*") -> Files:
    paths = (path for path in sorted(directory.rglob(pattern)) if path.is_file())
    return {path.relative_to(directory).as_posix(): copy(path) for path in paths}


def below(prefix: str, files: Files) -> Files:
    return {f"{prefix}/{name}": file for name, file in files.items()}


def compress(content: bytes) -> bytes:
    return gzip.compress(content, level, mtime=0)


def tar_gz(files: Files, prefix: str = "") -> bytes:
    """Entries belong to root, and each directory precedes its files, as dpkg requires."""
    directories = {str(parent) for name in files for parent in PurePosixPath(name).parents} - {"."}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for name in sorted({*directories, *files}):
            content, mode = files.get(name, File(b"", 0o755))
            entry = tarfile.TarInfo(prefix + name)
            entry.type = tarfile.REGTYPE if name in files else tarfile.DIRTYPE
            entry.size, entry.mode, entry.mtime = len(content), mode, MTIME
            entry.uname = entry.gname = "root"
            tar.addfile(entry, io.BytesIO(content))
    return compress(buffer.getvalue())


def zip_of(files: Files) -> bytes:
    """Entries keep their order: a jar's manifest comes first, and a wheel's record last."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, (content, mode) in files.items():
            entry = zipfile.ZipInfo(name, time.gmtime(MTIME)[:6])
            kind = stat.S_IFDIR | 0o111 if name.endswith("/") else stat.S_IFREG
            entry.external_attr = (kind | mode) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED, level)
    return buffer.getvalue()
