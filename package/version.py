#!/usr/bin/env python3
"""Copies the version in Cargo.toml to the files that cannot derive it."""

import argparse
import re
import sys

from formats.source import ROOT, VERSION

# The first group of each pattern is what precedes the version.
LOCKED = r'(name = "sordini(?![\w-]*fuzz)[\w-]*"\nversion = ")[^"]+'
MAVEN = r"(<artifactId>sordini-test</artifactId>\s*<version>)[^<]+"
COPIES = [
    ("Cargo.lock", LOCKED),
    ("core/wire/fuzz/Cargo.lock", LOCKED),
    ("clients/java/pom.xml", MAVEN),
    ("clients/node/package.json", r'("version": ")[^"]+'),
    ("docs/test-java.md", MAVEN),
    ("docs/test-java.md", r"(sordini-test-)\d\S*(?=\.jar)"),
    ("docs/test-node.md", r"(sordini-)\d\S*(?=\.tgz)"),
    ("examples/orders-java/pom.xml", MAVEN),
    ("examples/orders-spring/pom.xml", MAVEN),
    ("package/helm/sordini/Chart.yaml", r"(\nversion: )\S+"),
    ("package/helm/sordini/Chart.yaml", r'(\nappVersion: ")[^"]+'),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only report files that differ")
    check = parser.parse_args().check
    problems = []
    for name, pattern in COPIES:
        old = (ROOT / name).read_text("utf-8")
        new, count = re.subn(pattern, rf"\g<1>{VERSION}", old)
        if count == 0:
            problems.append(f"{name}: no version found; correct its pattern in package/version.py")
        elif new != old and check:
            problems.append(f"{name}: expected version {VERSION}; run package/version.py")
        elif new != old:
            (ROOT / name).write_text(new, "utf-8")
    if VERSION not in re.findall(r"\n## (\S+)", (ROOT / "CHANGELOG.md").read_text("utf-8")):
        problems.append(f"CHANGELOG.md: add a section for {VERSION}")
    if problems:
        sys.exit("\n".join(dict.fromkeys(problems)))


if __name__ == "__main__":
    main()
