"""The test broker's packages: a wheel for each platform, and one npm package and jar for all."""

import base64
import hashlib
import json
import shutil
import subprocess
import zipfile
from pathlib import Path

from .archive import File, Files, below, copy, program, tar_gz, tree, zip_of
from .binary import Binary, ReleaseError
from .source import LICENSE, NOTICES, ROOT, VERSION, Release, toml

# process.platform and process.arch
NODE_NAMES = {"linux": "linux", "macos": "darwin", "x86_64": "x64", "aarch64": "arm64"}
# os.name and os.arch
JAVA_NAMES = {
    "linux-x86_64": "Linux-amd64",
    "linux-aarch64": "Linux-aarch64",
    "macos-x86_64": "Mac OS X-x86_64",
    "macos-aarch64": "Mac OS X-aarch64",
}


def bundled(binary: Binary) -> Files:
    """With `loader`, the client can tell that a binary is for another C library."""
    loader = {"loader": File(binary.loader.encode())} if binary.loader else {}
    return {"sordini": program(binary.path), **loader}


def wheel_platforms(binary: Binary) -> list[str]:
    (major, minor), cpu = binary.version, binary.cpu
    if binary.runtime == "static":
        return [f"manylinux_2_17_{cpu}", f"musllinux_1_1_{cpu}"]
    if binary.runtime == "macOS":
        # From macOS 11 on, installers know only major versions.
        if major >= 11 and minor > 0:
            major, minor = major + 1, 0
        return [f"macosx_{major}_{minor}_{cpu.replace('aarch64', 'arm64')}"]
    family = {"glibc": "manylinux", "musl": "musllinux"}[binary.runtime]
    return [f"{family}_{major}_{minor}_{cpu}"]


def lines(*all_lines: str) -> File:
    return File("".join(f"{line}\n" for line in all_lines).encode())


def record_line(name: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
    return f"{name},sha256={digest},{len(content)}"


def make_wheels(release: Release) -> list[Path]:
    project = toml("clients/python/pyproject.toml")["project"]
    package = ROOT / "clients/python/sordini"
    version = VERSION.replace("-", "")
    info, plugin = f"sordini-{version}.dist-info", "sordini.pytest_plugin"
    metadata = lines(
        "Metadata-Version: 2.4",
        "Name: sordini",
        f"Version: {version}",
        f"Summary: {project['description']}",
        f"Requires-Python: {project['requires-python']}",
        f"License-Expression: {project['license']}",
        *(f"License-File: {name}" for name in project["license-files"]),
        *(f"Classifier: {one}" for one in project["classifiers"]),
    )
    made = []
    for binary in release.binaries:
        platforms = wheel_platforms(binary)
        tags = [f"Tag: py3-none-{platform}" for platform in platforms]
        files = {
            **below("sordini", tree(package, "*.py") | tree(package, "py.typed")),
            f"sordini-{version}.data/scripts/sordini": program(binary.path),
            f"{info}/METADATA": metadata,
            f"{info}/WHEEL": lines("Wheel-Version: 1.0", "Root-Is-Purelib: false", *tags),
            f"{info}/entry_points.txt": lines("[pytest11]", f"{plugin} = {plugin}"),
            **below(f"{info}/licenses", NOTICES | {"LICENSE": LICENSE}),
        }
        record = [record_line(name, file.content) for name, file in files.items()]
        files[f"{info}/RECORD"] = lines(*record, f"{info}/RECORD,,")
        name = f"sordini-{version}-py3-none-{'.'.join(platforms)}.whl"
        made.append(release.write(name, zip_of(files)))
    return made


def make_npm(release: Release) -> list[Path]:
    source, binaries = ROOT / "clients/node", release.binaries
    manifest = json.loads((source / "package.json").read_text())
    # With these, npm refuses to install the package where none of its binaries runs.
    manifest |= {
        "version": VERSION,
        "os": sorted({NODE_NAMES[binary.system] for binary in binaries}),
        "cpu": sorted({NODE_NAMES[binary.cpu] for binary in binaries}),
    }
    # A `libc` also excludes macOS.
    if all(binary.loader for binary in binaries):
        manifest["libc"] = sorted({binary.runtime for binary in binaries})
    files = {"package.json": lines(json.dumps(manifest, indent=2)), "LICENSE": LICENSE, **NOTICES}
    for name in manifest["files"]:
        path = source / name
        files |= below(name, tree(path)) if path.is_dir() else {name: copy(path)}
    for binary in binaries:
        platform = f"{NODE_NAMES[binary.system]}-{NODE_NAMES[binary.cpu]}"
        files |= below(f"bin/{platform}", bundled(binary))
    return [release.write(f"sordini-{VERSION}.tgz", tar_gz(below("package", files)))]


def make_jar(release: Release) -> list[Path]:
    if not shutil.which("mvn"):
        raise ReleaseError("the jar needs Maven; install it, or choose other formats with --only")
    # In a copy, Maven finds no binary and no result of an earlier build.
    checkout, name = release.stage / "java", f"sordini-test-{VERSION}.jar"
    shutil.copytree(ROOT / "clients/java", checkout / "clients/java")
    shutil.copy(ROOT / "LICENSE", checkout)
    (checkout / "package").mkdir()
    shutil.copy(ROOT / "package/THIRD-PARTY-NOTICES", checkout / "package")
    command = ["mvn", "-q", "-B", "-f", "clients/java/pom.xml", "-Denforcer.skip", "package"]
    if subprocess.run(command, cwd=checkout).returncode != 0:
        raise ReleaseError("Maven failed; the jar needs Maven 3.10 and a JDK 25, or newer")
    built = checkout / "target/java" / name
    if not built.exists():
        raise ReleaseError(f"clients/java/pom.xml is not at {VERSION}; run package/version.py")
    with zipfile.ZipFile(built) as jar:
        files = {entry: File(jar.read(entry)) for entry in jar.namelist()}
    for binary in release.binaries:
        files |= below(f"sordini/bin/{JAVA_NAMES[binary.platform]}", bundled(binary))
    return [release.write(name, zip_of(files))]
