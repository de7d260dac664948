#!/usr/bin/env python3
"""Renders the manual into target/book with mdBook, and checks the links of the result.

The table of contents follows docs/README.md. Files keep their places in the repository, so the same
relative links work in both.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import unquote, urlsplit

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
INDEX = ROOT / "docs/README.md"
OUTPUT = ROOT / "target/book"


def linked_files(page: Path, text: str) -> list[Path]:
    prose = "".join(text.split("```")[::2])
    urls = map(urlsplit, re.findall(r'(?:\]\(| src="| srcset=")([^)"]+)', prose))
    return [(page.parent / url.path).resolve() for url in urls if url.path and not url.scheme]


def reachable_files() -> list[Path]:
    files = [INDEX]
    for file in files:
        if file.suffix == ".md":
            linked = dict.fromkeys(linked_files(file, file.read_text("utf-8")))
            files.extend(target for target in linked if target not in files)
    return files


def without_folder_links(page: Path) -> str:
    """A book cannot show a folder, so it gives the path in the repository instead."""

    def replace(link: re.Match[str]) -> str:
        target = (page.parent / link[2]).resolve()
        if not target.is_dir():
            return link[0]
        path = str(target.relative_to(ROOT))
        return link[1] if path in link[1] else f"{link[1]} (`{path}`)"

    return re.sub(r"\[([^\[\]]+)\]\(([\w./-]+)\)", replace, page.read_text("utf-8"))


def chapter(page: Path) -> str:
    title = page.read_text("utf-8").partition("\n")[0].lstrip("# ")
    return f"[{title}]({page.relative_to(ROOT)})"


def summary(files: list[Path]) -> str:
    """Lists each page under the first heading of the index that links it."""
    front = [ROOT / "README.md", INDEX]
    sections = INDEX.read_text("utf-8").split("\n## ")[1:]
    parts = {text.partition("\n")[0]: linked_files(INDEX, text) for text in sections}
    lines, listed = ["# Summary\n", *map(chapter, front)], set(front)
    for title, pages in (parts | {"Appendix": files}).items():
        lines.append(f"\n# {title}\n")
        for page in pages:
            if page.suffix == ".md" and page not in listed:
                listed.add(page)
                lines.append(f"- {chapter(page)}")
    return "\n".join(lines) + "\n"


def broken_links() -> list[str]:
    """mdBook derives anchors by its own rules, so the check of the sources is not enough."""
    pages = {path.resolve(): path.read_text("utf-8") for path in OUTPUT.rglob("*.html")}
    broken = []
    for page, html in pages.items():
        if page.name in ("404.html", "print.html"):
            continue
        for link in re.findall(r'<[^<>]* (?:href|src|srcset)="([^"]+)"', html):
            url = urlsplit(unquote(link))
            target = (page.parent / url.path).resolve() if url.path else page
            has_anchor = not url.fragment or f'id="{url.fragment}"' in pages.get(target, "")
            if not url.scheme and not (target.is_file() and has_anchor):
                broken.append(f"{page}: broken link {link}")
    return broken


def main() -> None:
    if not shutil.which("mdbook"):
        sys.exit("mdbook is missing; install it, or use `.ci/run book`")
    files = reachable_files()
    with tempfile.TemporaryDirectory() as stage:
        shutil.copytree(HERE, stage, dirs_exist_ok=True)
        for file in filter(Path.is_file, files):
            copy = Path(stage, "src", file.relative_to(ROOT))
            copy.parent.mkdir(parents=True, exist_ok=True)
            is_page = file.suffix == ".md"
            copy.write_bytes(without_folder_links(file).encode() if is_page else file.read_bytes())
        Path(stage, "src/SUMMARY.md").write_text(summary(files), "utf-8")
        subprocess.run(["mdbook", "build", "--dest-dir", str(OUTPUT), stage], check=True)
    if broken := broken_links():
        sys.exit("\n".join(broken))
    print(OUTPUT / "index.html")


if __name__ == "__main__":
    main()
