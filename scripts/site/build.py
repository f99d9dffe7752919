"""Builds the manual's site with Zensical, and fails on a dead link or anchor.

The pages are written to be read in the repository, so they link to source files and folders. This
script copies the README and all that can be reached from it, and gives each such file and folder a
page. Usage: build.py OUT.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
INDEX = ROOT / "docs/README.md"
FOR_CONTRIBUTORS = ("docs/decisions", "TESTING.md")
IMAGES = {".png", ".svg"}
UNSEARCHED = "---\nsearch:\n  exclude: true\n---\n\n"

# Code comes first, so that text in it is not taken for a link.
CODE_OR_LINK = re.compile(
    r"^ *```.*?^ *```$|`[^`\n]+`|\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)", re.M | re.S
)


def find_page(source: Path) -> Path:
    """Returns the path that shows a file or folder, relative to the root of the site."""
    path = source.relative_to(ROOT)
    # The generator skips hidden files.
    path = Path(*(re.sub(r"^\.", "dot-", part) for part in path.parts))
    if source.is_dir():
        return path / "files.md"
    return path if source.suffix in {".md", *IMAGES} else path.with_name(path.name + ".md")


def render_source(source: Path) -> str:
    """Returns a file or folder as Markdown, whose links are relative to the repository's files."""
    if source.suffix == ".md":
        is_for_contributors = any(source.is_relative_to(ROOT / p) for p in FOR_CONTRIBUTORS)
        return (UNSEARCHED if is_for_contributors else "") + source.read_text()
    heading = f"{UNSEARCHED}# `{source.relative_to(ROOT)}`\n\n"
    if source.is_dir():
        names = sorted(
            e.name for e in source.iterdir() if not e.name.startswith((".", "__pycache"))
        )
        return heading + "".join(f"* [`{name}`]({name})\n" for name in names)
    try:
        return f"{heading}````{source.suffix[1:]}\n{source.read_text().rstrip()}\n````\n"
    except UnicodeDecodeError:
        return heading + "This file is not text. It is in the repository.\n"


def rewrite_links(source: Path, text: str) -> tuple[str, list[Path]]:
    """Points the relative links of a page to pages of the site. Also returns their targets."""
    folder = source if source.is_dir() else source.parent
    targets = []

    def rewrite(match: re.Match[str]) -> str:
        if match["path"] is None:
            # In a table, GitHub needs a backslash before a bar in code, and the generator shows it.
            in_table = text.startswith("|", text.rfind("\n", 0, match.start()) + 1)
            return match[0].replace(r"\|", "|") if in_table else match[0]
        target = (folder / match["path"]).resolve()
        if not target.exists() or not target.is_relative_to(ROOT):
            sys.exit(f"{source.relative_to(ROOT)}: dead link to {match['path']}")
        targets.append(target)
        path = os.path.relpath(find_page(target), find_page(source).parent)
        return f"]({path}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(rewrite, text), targets


def copy_pages(out: Path) -> None:
    """Writes a page for the README, and for each file and folder that links lead to."""
    todo, done = [ROOT / "README.md"], set()
    while todo:
        source = todo.pop()
        if source in done:
            continue
        done.add(source)
        page = out / find_page(source)
        page.parent.mkdir(parents=True, exist_ok=True)
        if source.suffix in IMAGES:
            shutil.copy(source, page)
            continue
        text = render_source(source)
        if source.suffix == ".md" or source.is_dir():
            text, targets = rewrite_links(source, text)
            todo += targets
        page.write_text(text)


def read_navigation() -> list[dict[str, Any]]:
    """Makes a section of each heading of the index, and an entry of each item's first link."""
    top: list[dict[str, Any]] = [{"Ringleader": "README.md"}, {"Contents": "docs/README.md"}]
    sections = [top]
    for line in INDEX.read_text().splitlines():
        if heading := re.match(r"#(#+) (.+)", line):
            del sections[len(heading[1]) :]
            entries: list[dict[str, Any]] = []
            sections[-1].append({heading[2]: entries})
            sections.append(entries)
        elif item := re.match(r"\* \[(.+?)\]\((.+?)\)", line):
            sections[-1].append({item[1]: str(find_page((INDEX.parent / item[2]).resolve()))})
    return top


def build_site(out: Path) -> None:
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        copy_pages(work / "pages")
        shutil.copy(Path(__file__).with_name("tables.css"), work / "pages")
        settings = Path(__file__).with_name("zensical.yml").read_text()
        (work / "mkdocs.yml").write_text(f"{settings}\nnav: {json.dumps(read_navigation())}\n")
        command = [sys.executable, "-m", "zensical", "build", "--strict"]
        if status := subprocess.run(command, cwd=work, check=False).returncode:
            sys.exit(status)
        shutil.copytree(work / "site", out)


if __name__ == "__main__":
    build_site(Path(sys.argv[1]))
