"""Reads a binary's platform, and what it needs at run time, from its ELF or Mach-O headers."""

import re
import struct
from dataclasses import dataclass
from pathlib import Path

ELF_MACHINES = {62: "x86_64", 183: "aarch64"}
PT_LOAD, PT_DYNAMIC, PT_INTERP = 1, 2, 3
DT_NEEDED, DT_STRTAB, DT_STRSZ = 1, 5, 10
MACHO_CPUS = {0x01000007: "x86_64", 0x0100000C: "aarch64"}
LC_LOAD_DYLIB, LC_VERSION_MIN_MACOSX, LC_BUILD_VERSION = 0xC, 0x24, 0x32
SYSTEM_LIBRARY = re.compile(r"(lib(c|m|dl|rt|pthread|gcc_s)|ld-linux[\w-]*)\.|/usr/lib/|/System/")
# The oldest that Rust supports.
GLIBC_MIN = (2, 17)


class ReleaseError(Exception):
    """A cause and its remedy, for the user."""


@dataclass(frozen=True)
class Binary:
    path: Path
    system: str  # linux or macos
    cpu: str  # x86_64 or aarch64
    runtime: str  # static, glibc, musl or macOS
    version: tuple[int, int] = (0, 0)  # the oldest of the runtime that will do
    loader: str = ""
    libraries: tuple[str, ...] = ()

    @staticmethod
    def read(path: Path) -> Binary:
        data = path.read_bytes()
        try:
            if data.startswith(b"\x7fELF\x02\x01"):
                binary = read_elf(path, data)
            elif data.startswith(b"\xcf\xfa\xed\xfe"):
                binary = read_macho(path, data)
            else:
                raise ValueError
        except LookupError, ValueError, struct.error:
            raise ReleaseError(
                f"{path}: expected a complete Linux or macOS binary for either x86-64 or arm64"
            ) from None
        for library in binary.libraries:
            if not SYSTEM_LIBRARY.match(library):
                raise ReleaseError(f"{path} needs {library}, which users lack; link it statically")
        return binary

    @property
    def platform(self) -> str:
        return f"{self.system}-{self.cpu}"

    @property
    def requirement(self) -> str:
        major, minor = self.version
        return "static" if self.runtime == "static" else f"needs {self.runtime} {major}.{minor}"

    @property
    def runs_on_debian(self) -> bool:
        return self.runtime in ("static", "glibc")

    @property
    def debian_cpu(self) -> str:
        """Container images use these names too."""
        return {"x86_64": "amd64", "aarch64": "arm64"}[self.cpu]


def text_at(data: bytes, at: int) -> str:
    return data[at : data.index(0, at)].decode()


def read_elf(path: Path, data: bytes) -> Binary:
    machine, table, size, count = struct.unpack_from("<H12xQ14xHH", data, 18)
    cpu = ELF_MACHINES[machine]
    # Each is (type, offset in the file, address, size in the file).
    segments = [struct.unpack_from("<I4xQQ8xQ", data, table + n * size) for n in range(count)]
    if not segments or any(offset + length > len(data) for _, offset, _, length in segments):
        raise ValueError
    of_type = {kind: data[at : at + n] for kind, at, _, n in segments if kind != PT_LOAD}
    if PT_INTERP not in of_type:
        return Binary(path, "linux", cpu, "static")

    loader = text_at(of_type[PT_INTERP], 0)
    entries = list(struct.iter_unpack("<qQ", of_type[PT_DYNAMIC]))
    address, length = dict(entries)[DT_STRTAB], dict(entries)[DT_STRSZ]
    [start] = [
        offset + address - base
        for kind, offset, base, span in segments
        if kind == PT_LOAD and base <= address < base + span
    ]
    strings = data[start : start + length]
    libraries = tuple(text_at(strings, at) for tag, at in entries if tag == DT_NEEDED)
    if loader.startswith("/lib/ld-musl-"):
        return Binary(path, "linux", cpu, "musl", (1, 2), loader, libraries)
    if not loader.startswith(("/lib/ld-linux", "/lib64/ld-linux")):
        raise ReleaseError(f"{path} needs {loader}, which users lack; build a static binary")
    versions = [(2, int(minor)) for minor in re.findall(rb"\0GLIBC_2\.(\d+)", strings)]
    return Binary(path, "linux", cpu, "glibc", max([GLIBC_MIN, *versions]), loader, libraries)


def read_macho(path: Path, data: bytes) -> Binary:
    cpu, count = struct.unpack_from("<I8xI", data, 4)
    at, versions, libraries = 32, [], []
    for _ in range(count):
        command, size, first, second = struct.unpack_from("<4I", data, at)
        if size < 8:
            raise ValueError
        if command == LC_VERSION_MIN_MACOSX:
            versions.append(first)
        elif command == LC_BUILD_VERSION and first == 1:  # macOS, not iOS
            versions.append(second)
        elif command == LC_LOAD_DYLIB:
            libraries.append(text_at(data, at + first))
        at += size
    version = (versions[0] >> 16, versions[0] >> 8 & 0xFF)
    return Binary(path, "macos", MACHO_CPUS[cpu], "macOS", version, "", tuple(libraries))
