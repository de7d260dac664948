"""A Debian package for each Linux platform, with the systemd service."""

import hashlib
from pathlib import Path

from .archive import MTIME, File, Files, below, compress, copy, program, tar_gz
from .binary import Binary
from .source import LICENSE, NOTICES, ROOT, VERSION, Release, monitoring

CONFIG = "etc/sordini/server.properties"
# With a tilde, a pre-release sorts before its release.
DEB_VERSION = VERSION.replace("-", "~") + "-1"


def depends(binary: Binary) -> str:
    packages = ["passwd"]
    if binary.runtime == "glibc":
        packages.append("libc6 (>= {}.{})".format(*binary.version))
    if "libgcc_s.so.1" in binary.libraries:
        packages.append("libgcc-s1")
    return ", ".join(packages)


def control(binary: Binary, data: Files) -> Files:
    template = (ROOT / "package/control").read_text()
    fields = template.format(
        version=DEB_VERSION,
        architecture=binary.debian_cpu,
        depends=depends(binary),
        size=sum(-(-len(file.content) // 1024) for file in data.values()),
    )
    sums = "".join(
        f"{hashlib.md5(file.content, usedforsecurity=False).hexdigest()}  {name}\n"
        for name, file in sorted(data.items())
        if name != CONFIG
    )
    texts = {"control": fields, "conffiles": f"/{CONFIG}\n", "md5sums": sums}
    scripts = {name: program(ROOT / "package" / name) for name in ("postinst", "prerm", "postrm")}
    return scripts | {name: File(text.encode()) for name, text in texts.items()}


def ar(members: dict[str, bytes]) -> bytes:
    parts = [b"!<arch>\n"]
    for name, content in members.items():
        header = f"{name:<16}{MTIME:<12}{0:<6}{0:<6}{100644:<8}{len(content):<10}`\n"
        parts += [header.encode(), content, b"\n" * (len(content) % 2)]
    return b"".join(parts)


def make(release: Release) -> list[Path]:
    made = []
    for binary in (binary for binary in release.binaries if binary.runs_on_debian):
        pages = {f"{name}.gz": File(compress(page)) for name, (page, _) in release.manual.items()}
        data = {
            CONFIG: File((ROOT / "package/server.properties").read_bytes(), 0o640),
            "usr/bin/sordini": program(binary.path),
            "usr/lib/sordini/prepare-data": program(ROOT / "package/prepare-data"),
            "usr/lib/systemd/system/sordini.service": copy(ROOT / "package/sordini.service"),
            "usr/lib/systemd/system/sordini@.service": copy(ROOT / "package/sordini@.service"),
            "usr/share/bash-completion/completions/sordini": release.completion("bash"),
            "usr/share/fish/vendor_completions.d/sordini.fish": release.completion("fish"),
            "usr/share/zsh/vendor-completions/_sordini": release.completion("zsh"),
            **below("usr/share/man/man1", pages),
            **below("usr/share/doc/sordini", monitoring() | NOTICES | {"copyright": LICENSE}),
        }
        members = {
            "debian-binary": b"2.0\n",
            "control.tar.gz": tar_gz(control(binary, data), "./"),
            "data.tar.gz": tar_gz(data, "./"),
        }
        made.append(release.write(f"sordini_{DEB_VERSION}_{binary.debian_cpu}.deb", ar(members)))
    return made
