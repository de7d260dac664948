"""A tarball for each platform, laid out like /usr/local."""

from pathlib import Path

from .archive import below, copy, program, tar_gz
from .source import LICENSE, NOTICES, ROOT, VERSION, Release, monitoring


def make(release: Release) -> list[Path]:
    documents = monitoring() | NOTICES | {"LICENSE": LICENSE}
    for name in ("server.properties", "sordini.service", "sordini@.service"):
        documents[name] = copy(ROOT / "package" / name)
    shared = {
        "lib/sordini/prepare-data": program(ROOT / "package/prepare-data"),
        "share/bash-completion/completions/sordini": release.completion("bash"),
        "share/fish/vendor_completions.d/sordini.fish": release.completion("fish"),
        "share/zsh/site-functions/_sordini": release.completion("zsh"),
        **below("share/man/man1", release.manual),
        **below("share/doc/sordini", documents),
    }
    made = []
    for binary in release.binaries:
        name = f"sordini-{VERSION}-{binary.platform}"
        if binary.loader:
            name += "-{}{}.{}".format(binary.runtime, *binary.version)
        files = below(name, shared | {"bin/sordini": program(binary.path)})
        made.append(release.write(f"{name}.tar.gz", tar_gz(files)))
    return made
