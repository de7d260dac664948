"""What package/release.py declares for each kind of binary. package/check.sh runs the packages.

The binaries here are only headers. SORDINI names a real one, which writes the manual pages.
"""

import email
import hashlib
import io
import json
import os
import platform
import struct
import subprocess
import sys
import tarfile
import tempfile
import unittest
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
X86_64, AARCH64 = 62, 183
GLIBC, MUSL = "/lib64/ld-linux-x86-64.so.2", "/lib/ld-musl-x86_64.so.1"
WITHOUT_JAR = [f"--only={name}" for name in ("tarball", "deb", "wheel", "npm", "image")]


def elf(machine: int, loader: str = "", library: str = "libc.so.6") -> bytes:
    strings = f"\0{library}\0GLIBC_2.9\0GLIBC_2.34\0GLIBC_2.2.5\0".encode()
    dynamic = struct.pack("<8Q", 1, 1, 5, 0x1000 + 512, 10, len(strings), 0, 0)
    segments = [(1, 0, 1024), *([(2, 256, len(dynamic)), (3, 384, 128)] if loader else [])]
    header = b"\x7fELF\x02\x01" + struct.pack("<12xH12xQ14xHH6x", machine, 64, 56, len(segments))
    header += b"".join(struct.pack("<I4xQQ8xQ16x", k, at, 0x1000 + at, n) for k, at, n in segments)
    parts = [(header, 256), (dynamic, 128), (loader.encode(), 128), (strings, 512)]
    return b"".join(part.ljust(size, b"\0") for part, size in parts)


def macho(cpu: int, major: int, minor: int) -> bytes:
    header = struct.pack("<8I", 0xFEEDFACF, 0x01000000 | cpu, 0, 2, 1, 24, 0, 0)
    return header + struct.pack("<6I", 0x32, 24, 1, major << 16 | minor << 8, 0, 0)


def untar(content: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(content)) as tar:
        return {entry.name: tar.extractfile(entry).read() for entry in tar if entry.isfile()}


class Release(unittest.TestCase):
    def attempt(self, binaries: list[bytes], *options: str) -> subprocess.CompletedProcess[str]:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.out = directory / "out"
        paths = [directory / str(index) for index in range(len(binaries))]
        for path, content in zip(paths, binaries, strict=True):
            path.write_bytes(content)
        command = [sys.executable, ROOT / "package/release.py", "--out", self.out, *options, *paths]
        command += ["--host-binary", os.environ["SORDINI"]]
        env = os.environ | {"SOURCE_DATE_EPOCH": "1700000000"}
        return subprocess.run(command, env=env, capture_output=True, text=True)

    def release(self, binaries: list[bytes], *options: str) -> None:
        done = self.attempt(binaries, *options)
        self.assertEqual(done.returncode, 0, done.stderr)

    def one(self, pattern: str) -> Path:
        [path] = self.out.glob(pattern)
        return path

    def wheel_tags(self) -> set[str]:
        return {path.stem.split("-")[-1] for path in self.out.glob("*.whl")}

    def depends(self, cpu: str) -> str:
        deb = self.one(f"*_{cpu}.deb").read_bytes()
        control = deb[deb.index(b"control.tar.gz") + 60 : deb.index(b"data.tar.gz")]
        return email.message_from_bytes(untar(control)["./control"])["Depends"]

    def test_each_package_has_the_binary_of_its_platform(self) -> None:
        binaries = [elf(X86_64), elf(AARCH64), macho(7, 10, 12), macho(12, 11, 0)]
        self.release(binaries, *WITHOUT_JAR)
        tags = [f"manylinux_2_17_{cpu}.musllinux_1_1_{cpu}" for cpu in ("x86_64", "aarch64")]
        tags += ["macosx_10_12_x86_64", "macosx_11_0_arm64"]
        tarballs = ["linux-x86_64", "linux-aarch64", "macos-x86_64", "macos-aarch64"]
        nodes = ["linux-x64", "linux-arm64", "darwin-x64", "darwin-arm64"]
        npm = untar(self.one("*.tgz").read_bytes())
        for binary, tag, tarball, node in zip(binaries, tags, tarballs, nodes, strict=True):
            with zipfile.ZipFile(self.one(f"*-{tag}.whl")) as wheel:
                self.assertIn(binary, map(wheel.read, wheel.namelist()))
            self.assertIn(binary, untar(self.one(f"*-{tarball}.tar.gz").read_bytes()).values())
            self.assertEqual(npm[f"package/bin/{node}/sordini"], binary)
        self.assertNotIn("libc", json.loads(npm["package/package.json"]))
        self.assertEqual(self.depends("arm64"), "passwd")
        context = untar(self.one("*-image-context.tar.gz").read_bytes())
        self.assertEqual(
            [context[f"bin/{cpu}/sordini"] for cpu in ("amd64", "arm64")], binaries[:2]
        )
        self.assertNotIn(b"cargo", context["Dockerfile"])

        sums = self.one("SHA256SUMS").read_text()
        files = sorted(self.out.glob("sordini*"))
        lines = [f"{hashlib.sha256(one.read_bytes()).hexdigest()}  {one.name}" for one in files]
        self.assertEqual(sums.splitlines(), lines)
        self.release(binaries[::-1], *WITHOUT_JAR)
        self.assertEqual(self.one("SHA256SUMS").read_text(), sums)

    def test_each_package_has_the_license_and_the_third_party_notices(self) -> None:
        self.release([elf(X86_64)], *WITHOUT_JAR)
        texts = {(ROOT / name).read_bytes() for name in ("LICENSE", "package/THIRD-PARTY-NOTICES")}
        packages = list(self.out.glob("sordini*"))
        self.assertEqual(len(packages), len(WITHOUT_JAR))
        for path in packages:
            if path.suffix == ".whl":
                with zipfile.ZipFile(path) as wheel:
                    contents = set(map(wheel.read, wheel.namelist()))
            else:
                whole = path.read_bytes()
                start = whole.index(b"data.tar.gz") + 60 if path.suffix == ".deb" else 0
                contents = set(untar(whole[start:]).values())
            self.assertTrue(texts <= contents, path.name)

    def test_packages_declare_what_a_dynamic_binary_needs(self) -> None:
        self.release([elf(X86_64, GLIBC, "libgcc_s.so.1")], *WITHOUT_JAR)
        self.assertEqual(self.wheel_tags(), {"manylinux_2_34_x86_64"})
        self.assertEqual(self.depends("amd64"), "passwd, libc6 (>= 2.34), libgcc-s1")
        self.one("*-linux-x86_64-glibc2.34.tar.gz")
        npm = untar(self.one("*.tgz").read_bytes())
        self.assertEqual(json.loads(npm["package/package.json"])["libc"], ["glibc"])
        self.release([elf(X86_64, MUSL, "libc.so"), macho(12, 13, 3)], "--only=wheel")
        self.assertEqual(self.wheel_tags(), {"musllinux_1_2_x86_64", "macosx_14_0_arm64"})

    @unittest.skipUnless(sys.platform == "linux", "only Linux has several C libraries")
    def test_the_npm_package_names_a_missing_c_library(self) -> None:
        machine = X86_64 if platform.machine() == "x86_64" else AARCH64
        self.release([elf(machine, "/lib/ld-musl-none.so.1", "libc.so")], "--only=npm")
        subprocess.run(["tar", "-xzf", self.one("*.tgz")], cwd=self.out, check=True)
        done = subprocess.run(self.out / "package/bin/sordini", capture_output=True, text=True)
        self.assertIn("for another C library: /lib/ld-musl-none.so.1 is missing", done.stderr)
        self.assertEqual(done.returncode, 1)

    def test_unfit_binaries_are_refused_and_leave_nothing(self) -> None:
        for binaries, error in [
            ([b"#!/bin/sh\n"], "expected a complete Linux or macOS binary"),
            ([elf(X86_64)[:500]], "expected a complete Linux or macOS binary"),
            ([elf(243)], "either x86-64 or arm64"),
            ([elf(X86_64), elf(X86_64, GLIBC)], "one binary per platform"),
            ([elf(X86_64, GLIBC, "libssl.so.3")], "needs libssl.so.3"),
            ([elf(X86_64, "/nix/store/ld-linux.so")], "build a static binary"),
            ([elf(X86_64, MUSL, "libc.so")], "the deb needs a Linux binary"),
        ]:
            done = self.attempt(binaries, *WITHOUT_JAR)
            self.assertIn(error, done.stderr)
            self.assertEqual((done.returncode, self.out.exists()), (1, False))


if __name__ == "__main__":
    unittest.main()
